import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// How often a task was started, where there is no Redis to count it: the broker keeps a queue for it, with a message for
/// each start.
///
/// The broker's own count (`x-delivery-count`) also grows when a message merely waited at a worker that ended.
struct StartQueue: Sendable {
    let name: String
    /// It is gone a day after the last start.
    static let arguments: [String: AMQPArgument] = ["x-expires": .long(86_400_000)]

    init(id: String, retries: Int) { name = QueueNames.fitting("chard.starts.", "\(id).\(retries)") }
}

/// Counts the starts of tasks that were delivered before.
struct StartCounter: WorkerPart {
    let site: WorkerSite

    /// The number of this start of a redelivered message.
    func countAtBroker(_ run: TaskRun) async -> Int {
        let queue = StartQueue(id: run.message.id, retries: run.message.retries)
        do throws(AMQPError) {
            let before = try await celery.publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.declareQueue(queue.name, arguments: StartQueue.arguments, channel: channel).messages
            }
            run.state.withLock { $0.startQueue = queue }
            try await celery.publisher.publish(
                AMQPMessage(exchange: "", routingKey: queue.name, properties: [], body: [])
            )
            // The first one, of a message that was new, is not counted.
            return before + 2
        } catch {
            // Better once too often than never.
            logger.warning("counting the starts of \(run.message.label): \(error); starting it anyway")
            return 1
        }
    }

    /// Notes that an attempt has sent its successor, so that a copy of it does not send another.
    func markRetried(_ run: TaskRun) async {
        guard let results = celery.resultStore else { return }
        do {
            try await results.markRetried(id: run.message.id, retries: run.message.retries)
        } catch {
            celery.troubles.note("recording that a task was retried", error, isBypassed: true)
        }
    }

    /// The worker has interrupted the run to shut down, which does not count against `max_deliveries`.
    func uncount(_ run: TaskRun) async {
        guard let results = celery.resultStore, run.known.rules.delivery == .atLeastOnce, run.delivery.hold == nil,
            !run.state.withLock({ exchange(&$0.isUncounted, with: true) })
        else { return }
        do {
            try await withTimeout(.seconds(2), "waiting for Redis", clock: clock) {
                try await results.uncountStart(id: run.message.id, retries: run.message.retries)
            }
        } catch {
            logger.warning("the interrupted start of \(run.message.label) counts against max_deliveries: \(error)")
        }
    }

    /// - Parameter isDeadLetter: Whether the same message may be requeued, and then starts from zero.
    func forget(_ run: TaskRun, isDeadLetter: Bool = false) {
        let (queue, starts) = run.state.withLock { ($0.startQueue, $0.starts) }
        let message = run.message
        // What cannot be deleted now goes by itself.
        if starts > 1, let results = celery.resultStore, isDeadLetter || !TaskID.isUnique(message.id) {
            clock.spawn { try? await results.forgetStarts(id: message.id, retries: message.retries) }
        }
        guard let queue else { return }
        Task {
            try? await celery.publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.deleteQueue(queue.name, channel: channel)
            }
        }
    }
}
