/// Measures all queues of a broker at once.
package protocol QueueInspector: Sendable {
    func metrics() async throws -> [QueueMetrics]
}

/// A figure that the broker has not reported is nil, not zero.
package struct QueueMetrics: Sendable, Hashable {
    package var name: String
    package var ready: Int?
    package var unacknowledged: Int?
    package var consumers: Int?
    /// Messages per second.
    package var arrivalRate: Double?
    package var finishRate: Double?
    /// When the first message was sent, in seconds since 1970. Most senders do not record it.
    package var oldestMessage: Double?
    /// Seconds for which a ready message has been seen waiting. The oldest one has waited at least as long.
    package var observedWait: Double?
    /// Messages per second that consumers take.
    package var deliveryRate: Double?
    /// Messages that are not due yet, if the broker keeps them by queue.
    package var delayed: Int?
    /// Nil if the broker sees all consumers. Otherwise the consumers, the unacknowledged messages and the rates
    /// omit Celery's workers.
    package var uncounted: Uncounted?

    /// The change of its length, per second.
    package var growthRate: Double? {
        uncounted?.growthRate ?? arrivalRate.flatMap { arrived in finishRate.map { arrived - $0 } }
    }

    /// What is known that includes the consumers that the broker does not see.
    package struct Uncounted: Sendable, Hashable {
        /// They hold this many messages, of all queues together.
        package var mostHeld = 0
        /// The change of the ready and the counted unacknowledged messages, per second.
        package var growthRate: Double?

        package init() {}
    }

    package init(name: String) { self.name = name }
}
