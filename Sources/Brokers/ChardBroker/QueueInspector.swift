/// Measures all queues of a broker at once.
package protocol QueueInspector: Sendable {
    func metrics() async throws -> [QueueMetrics]
}

/// The metrics of one queue. A value that the broker has not reported is nil, not zero.
package struct QueueMetrics: Sendable, Hashable {
    package var name: String
    package var ready: Int?
    package var unacknowledged: Int?
    package var consumers: Int?
    /// Messages per second that are published to the queue.
    package var arrivalRate: Double?
    /// Messages per second that consumers acknowledge.
    package var finishRate: Double?
    /// When the first message was sent, in seconds since 1970. Most senders do not record it.
    package var oldestMessage: Double?
    /// Seconds for which a ready message has been seen waiting. The oldest one has waited at least as long.
    package var observedWait: Double?
    /// Messages per second that consumers take.
    package var deliveryRate: Double?
    /// Messages that are not due yet, if the broker keeps them by queue.
    package var delayed: Int?
    /// Set if the broker cannot see Celery's workers. `consumers`, `unacknowledged` and the rates then omit them.
    package var uncounted: Uncounted?

    /// The change of the queue's length, in messages per second.
    package var growthRate: Double? {
        if let rate = uncounted?.growthRate { return rate }
        guard let arrivalRate, let finishRate else { return nil }
        return arrivalRate - finishRate
    }

    /// Metrics that include the consumers that the broker cannot see.
    package struct Uncounted: Sendable, Hashable {
        /// The messages that those consumers hold from all queues together, which is an upper bound for this queue.
        package var maxHeld = 0
        /// The change of the ready and the counted unacknowledged messages, per second.
        package var growthRate: Double?

        package init() {}
    }

    package init(name: String) { self.name = name }
}
