/// A queue's metrics at one time, from the broker.
package struct QueueSample: Sendable, Hashable {
    package var queue: String
    /// Seconds since 1970.
    package var time: Double
    package var ready: Int
    /// The number of delivered messages without an acknowledgement, or nil if it is unknown.
    package var unacknowledged: Int?
    package var consumers: Int
    /// Messages published per second, or nil if the rate is unknown.
    package var published: Double?
    /// Messages delivered per second, or nil if the rate is unknown.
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
