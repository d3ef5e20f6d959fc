/// The state of one channel of the broker contract. Redis has no channels, so they exist only in the session.
final class RedisChannel {
    /// A delivery that has not been acknowledged, rejected or requeued yet.
    struct Held {
        let serial: Int
        let consumer: RedisConsumer
        /// Whether it was a delayed message. Those count against a prefetch of their own.
        let isDue: Bool
    }

    let number: UInt16
    /// The prefetch limit of the consumers that start next.
    var prefetch = 0
    /// The queue whose consumer counts against the shared prefetch.
    var sharingQueue: String?
    /// Unsettled deliveries, by tag.
    private(set) var held: [UInt64: Held] = [:]
    private var lastTag: UInt64 = 0
    /// No earlier delivery is unsettled.
    private var firstUnsettledTag: UInt64 = 1
    /// The properties of the lease that are released when the channel closes.
    var properties: [RedisLease.Property] = []

    init(_ number: UInt16) { self.number = number }

    /// - Parameter message: Nil if the delivery needs no acknowledgement.
    func nextTag(for message: Held?) -> UInt64 {
        lastTag += 1
        held[lastTag] = message
        return lastTag
    }

    /// Takes back a tag that the delegate has not seen. All later ones must be taken back too.
    func withdraw(_ tag: UInt64) -> Held? {
        lastTag = min(lastTag, tag - 1)
        return settle(tag)
    }

    /// Removes a delivery, which frees room in its consumer's prefetch.
    func settle(_ tag: UInt64) -> Held? {
        let message = held.removeValue(forKey: tag)
        if let message { message.consumer.countHeld(-1, isDue: message.isDue) }
        return message
    }

    /// Settles all deliveries up to this tag, and passes each to `each`.
    func settle(through tag: UInt64, _ each: (Held) -> Void) {
        while firstUnsettledTag <= min(tag, lastTag) {
            if let message = settle(firstUnsettledTag) { each(message) }
            firstUnsettledTag += 1
        }
    }
}
