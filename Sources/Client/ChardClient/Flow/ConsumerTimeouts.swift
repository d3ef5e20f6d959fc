import Synchronization

/// The consumer timeouts that the management API has reported for queues.
///
/// RabbitMQ applies the timeout of the queue that has delivered a message, so a new holding queue gets it as an argument.
package final class ConsumerTimeouts: Sendable {
    private struct Entry {
        var milliseconds: Int
        var coversHoldingQueues: Bool
    }

    /// RabbitMQ's default. Neither AMQP nor the management API reveals another value in `rabbitmq.conf`.
    private static let brokerDefault = Duration.seconds(1800)

    private let entries = Mutex<[String: Entry]>([:])

    /// - Parameter coversHoldingQueues: Whether a policy gives the queue's holding queues the same timeout.
    package func set(_ milliseconds: Int?, of queue: String, coversHoldingQueues: Bool = false) {
        let entry = milliseconds.map { Entry(milliseconds: $0, coversHoldingQueues: coversHoldingQueues) }
        entries.withLock { $0[queue] = entry }
    }

    /// How long a delivery of the queue may stay unacknowledged, as far as that is known.
    package func timeout(of queue: QueueSettings) -> Duration {
        if let entry = entries.withLock({ $0[queue.name] }) { return .milliseconds(entry.milliseconds) }
        switch queue.arguments["x-consumer-timeout"] {
        case .integer(let milliseconds)?: return .milliseconds(milliseconds)
        case .long(let milliseconds)?: return .milliseconds(milliseconds)
        default: return Self.brokerDefault
        }
    }

    /// The settings from which the queue's holding queues are declared.
    package func applied(to queue: QueueSettings) -> QueueSettings {
        guard let entry = entries.withLock({ $0[queue.name] }), !entry.coversHoldingQueues else { return queue }
        var queue = queue
        queue.arguments["x-consumer-timeout"] = .long(Int64(entry.milliseconds))
        return queue
    }
}

extension Celery {
    package var consumerTimeouts: ConsumerTimeouts { attachments.one(ConsumerTimeouts.init) }
}
