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

    package init(name: String) { self.name = name }
}
