import ChardAMQP

/// The channel on which a ``RabbitMQConnection`` publishes with confirms, and the messages that await theirs.
final class SessionConfirms {
    private static let channelNumbers = (first: UInt16(4), second: UInt16(5))

    private let amqp: AMQPConnection
    /// Nil until the first message opens it.
    private var channel: AMQPConfirmChannel?
    /// The delivery tag of the last message on the channel.
    private var lastTag: UInt64 = 0
    private var unconfirmed: Set<UInt64> = []

    init(_ amqp: AMQPConnection) { self.amqp = amqp }

    var channelNumber: UInt16? { channel?.number }

    /// Opens or replaces the channel if necessary, and returns the number of the channel for the next message.
    func openChannel() throws(BrokerError) -> UInt16 {
        var next = channel ?? AMQPConfirmChannel(numbers: Self.channelNumbers)
        if channel == nil {
            try next.open(on: amqp)
        } else if next.needsReplacement, unconfirmed.isEmpty {
            try next.replace(on: amqp)
            lastTag = 0
        }
        channel = next
        return next.number
    }

    /// Records that a message was published, and returns the ID of its `confirmed` event.
    func notePublished() -> UInt64 {
        lastTag += 1
        unconfirmed.insert(lastTag)
        return lastTag
    }

    func handleAck(_ tag: UInt64, multiple: Bool) -> [BrokerEvent] { settle(tag, multiple: multiple, error: nil) }

    func handleNack(_ tag: UInt64, multiple: Bool) -> [BrokerEvent] {
        channel?.noteNack()
        let error = BrokerError(.nacked, attempt: "publishing", reason: "the broker rejected it")
        return settle(tag, multiple: multiple, error: error)
    }

    /// Returns a `confirmed` event for each message that an ack or a nack covers.
    private func settle(_ tag: UInt64, multiple: Bool, error: BrokerError?) -> [BrokerEvent] {
        let settled = unconfirmed.filter { $0 == tag || (multiple && $0 < tag) }
        unconfirmed.subtract(settled)
        return settled.sorted().map { .confirmed(id: $0, error) }
    }
}
