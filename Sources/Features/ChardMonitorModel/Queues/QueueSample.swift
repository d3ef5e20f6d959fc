/// A queue's metrics at one time, from the broker.
package struct QueueSample: Sendable, Hashable {
    package var queue: String
    /// Seconds since 1970.
    package var time: Double
    package var ready: Int
    /// Nil if unknown, as are the rates.
    package var unacknowledged: Int?
    package var consumers: Int
    /// Messages per second.
    package var published: Double?
    package var delivered: Double?

    package init(
        queue: String,
        time: Double,
        ready: Int,
        unacknowledged: Int?,
        consumers: Int,
        published: Double?,
        delivered: Double?
    ) {
        self.queue = queue
        self.time = time
        self.ready = ready
        self.unacknowledged = unacknowledged
        self.consumers = consumers
        self.published = published
        self.delivered = delivered
    }
}
