import CeleryWorker
import ChardMonitorModel
import ProcessEngine

/// What the command line does with a queue of dead letters; each call has a connection of its own.
package struct DeadLetterQueue: Sendable {
    /// What became of a requeue or a drop.
    package struct Outcome: Sendable {
        package var done: Int
        /// Left where they are, since the queue that they come from is not there.
        package var refused: Int
        /// Why some were left where they are although their queue exists.
        package var skipped: String?
        /// Why it ended before all was done.
        package var problem: String?

        package var isComplete: Bool { refused == 0 && skipped == nil && problem == nil }
    }

    package let name: String
    private let configuration: WorkerConfiguration
    /// Whoever can't ask the management API takes the least that a queue may have: half of two is one.
    private static let deliveryLimit = 2

    package init(_ name: String, _ configuration: WorkerConfiguration) {
        self.name = name
        self.configuration = configuration
    }

    /// Those that are meant, from the head of the queue on, as people may see them.
    ///
    /// - Parameter count: How many are looked at, at most.
    /// - Returns: And how many lie behind them.
    package func letters(_ filter: DeadFilter, count: Int) async throws -> (letters: [DeadMessage], unread: Int) {
        let redaction = configuration.section(MonitorSettings.self).redaction
        let reader = DeadLetters.connection(configuration)
        defer { reader.stop() }
        let envelopes = Envelopes(configuration)
        return try await reader.perform { [name] (queues) throws(BrokerError) in
            let there = try queues.status(of: name).messages
            let dead = DeadChannel(access: queues, queue: name, deliveryLimit: Self.deliveryLimit, envelopes: envelopes)
            let (letters, seen) = try dead.read(min(there, count)) { message in
                guard filter.selects(message) else { return nil }
                var shown = message.redacted(redaction)
                shown.arguments = message.arguments.map { arguments in
                    (arguments.args.map(redaction.value), redaction.value(.map(arguments.kwargs)).mapValue ?? [:])
                }
                // There may be many.
                (shown.body, shown.openedBody, shown.propertyBytes, shown.properties) = ([], nil, [], nil)
                return shown
            }
            return (letters, max(0, there - seen))
        }
    }

    /// Sends them back to the queues that they come from.
    ///
    /// - Parameters:
    ///   - rate: Messages per second at most.
    ///   - progress: Called with how many are done, now and then.
    package func requeue(
        _ filter: DeadFilter,
        rate: Double?,
        progress: @escaping @Sendable (Int) -> Void
    ) async -> Outcome {
        await run(.requeue(nil), filter, rate, progress)
    }

    /// There is no undo.
    package func drop(_ filter: DeadFilter, progress: @escaping @Sendable (Int) -> Void) async -> Outcome {
        await run(.drop, filter, nil, progress)
    }

    private func run(
        _ deed: DeadOrder.Deed,
        _ filter: DeadFilter,
        _ rate: Double?,
        _ progress: @escaping @Sendable (Int) -> Void
    ) async -> Outcome {
        let order = DeadOrder(
            queue: name,
            selection: .matching(filter),
            deed: deed,
            rate: rate,
            who: "chard dead requeue"
        )
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        let processes = configuration.section(ProcessSettings.self).url.map { ProcessEngine(celery, $0) }
        let screen = RequeueScreen(history: nil, processes: processes)
        let job = DeadJob(
            id: 0,
            order: order,
            deliveryLimit: Self.deliveryLimit,
            envelopes: celery.envelopes,
            screen: screen
        )
        await job.run(DeadLetters.connection(configuration)) { progress(job.progress.done) }
        await processes?.close()
        let end = job.progress
        let skipped = end.skipped.count > 0 ? String(end.skipped.text.dropFirst()) : nil
        return Outcome(done: end.done, refused: end.refused, skipped: skipped, problem: end.problem)
    }
}
