/// What a channel of the contract holds. Redis itself knows nothing of channels.
final class RedisChannel {
    struct Held {
        let serial: Int
        let consumer: RedisConsumer
        let isDue: Bool
    }

    let number: UInt16
    /// For the consumers that start next.
    var prefetch = 0
    /// The queue whose consumer counts against the shared prefetch.
    var sharingQueue: String?
    /// Unanswered deliveries, by tag.
    private(set) var held: [UInt64: Held] = [:]
    private var lastTag: UInt64 = 0
    /// No earlier delivery is unanswered.
    private var firstOpenTag: UInt64 = 1
    /// Released when the channel closes.
    var properties: [RedisLease.Property] = []

    init(_ number: UInt16) { self.number = number }

    /// - Parameter message: Nil if the delivery needs no answer.
    func nextTag(for message: Held?) -> UInt64 {
        lastTag += 1
        held[lastTag] = message
        return lastTag
    }

    /// Takes back a tag that the delegate has not seen. All later ones must be taken back too.
    func withdraw(_ tag: UInt64) -> Held? {
        lastTag = min(lastTag, tag - 1)
        return answer(tag)
    }

    /// Frees the delivery's place in its consumer's prefetch.
    func answer(_ tag: UInt64) -> Held? {
        let message = held.removeValue(forKey: tag)
        if let message { message.consumer.countHeld(-1, isDue: message.isDue) }
        return message
    }

    func answer(through tag: UInt64, _ each: (Held) -> Void) {
        while firstOpenTag <= min(tag, lastTag) {
            if let message = answer(firstOpenTag) { each(message) }
            firstOpenTag += 1
        }
    }
}
