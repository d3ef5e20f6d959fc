import CeleryWorker
import ChardMonitorModel
import ProcessEngine

/// A dead-letter queue, for the command line. Each call opens its own connection.
package struct DeadLetterQueue: Sendable {
    /// The result of a requeue or a drop.
    package struct Outcome: Sendable {
        /// The number of messages that were requeued or dropped.
        package var done: Int
        /// Messages that remain because their original queue does not exist.
        package var refused: Int
        /// Why other messages remain.
        package var skipped: String?
        /// Why the job stopped early, if it did.
        package var problem: String?

        package var isComplete: Bool { refused == 0 && skipped == nil && problem == nil }
    }

    package let name: String
    private let configuration: WorkerConfiguration
    private let redaction: Redaction
    /// The real limit is unknown without the management API, so this assumes the lowest.
    private static let deliveryLimit = DeliveryLimit.lowest

    package init(_ name: String, _ configuration: WorkerConfiguration, redaction: Redaction) {
        self.name = name
        self.configuration = configuration
        self.redaction = redaction
    }

    /// Reads the matching messages from the head of the queue, and redacts them.
    ///
    /// - Parameter count: The maximum number to read.
    /// - Returns: The messages, and the number of those in the queue that were not read.
    package func letters(_ filter: DeadFilter, count: Int) async throws -> (letters: [DeadMessage], unread: Int) {
        let reader = DeadChannel.connection(configuration)
        defer { reader.stop() }
        let envelopes = Envelopes(configuration)
        return try await reader.perform { [name, redaction] (queues) throws(BrokerError) in
            let total = try queues.status(of: name).messages
            let dead = DeadChannel(access: queues, queue: name, deliveryLimit: Self.deliveryLimit, envelopes: envelopes)
            let (letters, readCount) = try dead.read(min(total, count)) { message in
                filter.selects(message) ? Self.listed(message, redaction: redaction) : nil
            }
            return (letters, max(0, total - readCount))
        }
    }

    /// A message as it is listed: redacted, and without its raw body and properties, to save memory.
    private static func listed(_ message: DeadMessage, redaction: Redaction) -> DeadMessage {
        var shown = message.redacted(redaction)
        shown.arguments = message.arguments.map { arguments in
            (arguments.args.map(redaction.value), redaction.map(arguments.kwargs))
        }
        shown.body = []
        shown.openedBody = nil
        shown.propertyBytes = []
        shown.properties = nil
        return shown
    }

    /// Sends messages back to their original queues.
    ///
    /// - Parameters:
    ///   - rate: The maximum number of messages per second.
    ///   - progress: Called periodically with the number of requeued messages.
    package func requeue(
        _ filter: DeadFilter,
        rate: Double?,
        progress: @escaping @Sendable (Int) -> Void
    ) async -> Outcome {
        await run(.requeue(nil), filter: filter, rate: rate, progress: progress)
    }

    /// Deletes the matching messages. This cannot be undone.
    package func drop(_ filter: DeadFilter, progress: @escaping @Sendable (Int) -> Void) async -> Outcome {
        await run(.drop, filter: filter, rate: nil, progress: progress)
    }

    private func run(
        _ action: DeadOrder.Deed,
        filter: DeadFilter,
        rate: Double?,
        progress: @escaping @Sendable (Int) -> Void
    ) async -> Outcome {
        let order = DeadOrder(
            queue: name,
            selection: .matching(filter),
            deed: action,
            rate: rate,
            who: "chard dead requeue"
        )
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        let processes = configuration.section(ProcessSettings.self).url.map { ProcessEngine(celery, $0) }
        let check = RequeueCheck(history: nil, processes: processes, celery: celery)
        let job = DeadJob(
            id: 0,
            order: order,
            deliveryLimit: Self.deliveryLimit,
            envelopes: celery.envelopes,
            check: check
        )

        await job.run(DeadChannel.connection(configuration)) { progress(job.progress.done) }
        await processes?.close()

        let result = job.progress
        let skipped = result.skipped.count > 0 ? String(result.skipped.text.dropFirst()) : nil
        return Outcome(done: result.done, refused: result.refused, skipped: skipped, problem: result.problem)
    }
}
