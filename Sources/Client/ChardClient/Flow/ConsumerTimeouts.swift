import Synchronization

/// The consumer timeouts that policies give to queues, but not to their holding queues.
///
/// RabbitMQ applies the timeout of the queue that has delivered a message, so a new holding queue gets it as an argument.
package final class ConsumerTimeouts: Sendable {
    private let milliseconds = Mutex<[String: Int]>([:])

    package func set(_ timeout: Int?, of queue: String) { milliseconds.withLock { $0[queue] = timeout } }

    /// The settings from which the queue's holding queues are declared.
    package func applied(to queue: QueueSettings) -> QueueSettings {
        guard let timeout = milliseconds.withLock({ $0[queue.name] }) else { return queue }
        var queue = queue
        queue.arguments["x-consumer-timeout"] = .long(Int64(timeout))
        return queue
    }
}

extension Celery {
    package var consumerTimeouts: ConsumerTimeouts { attachments.one(ConsumerTimeouts.init) }
}
