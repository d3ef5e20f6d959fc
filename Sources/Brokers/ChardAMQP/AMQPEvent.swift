/// A frame from the broker that is not a delivery.
package enum AMQPEvent: Sendable {
    /// The broker ended a consumer, e.g. because its queue was deleted.
    case consumerCancelled(channel: UInt16, consumerTag: String)
    case channelClosed(channel: UInt16, AMQPError)
    case blocked(reason: String)
    case unblocked
    /// The reply to ``AMQPConnection/ping(channel:)``.
    case pong(channel: UInt16)
    /// The reply to ``AMQPConnection/requestCancellation(of:channel:)``.
    case consumerEnded(consumerTag: String)
    /// The reply to ``AMQPConnection/requestStatus(of:channel:)``.
    case queueStatus(channel: UInt16, AMQPQueueStatus)
    /// A `basic.get` found its queue empty.
    case gotNothing(channel: UInt16)
    /// The broker has accepted the message with this tag or, with `multiple`, all messages up to it.
    case confirmed(channel: UInt16, tag: UInt64, multiple: Bool)
    case nacked(channel: UInt16, tag: UInt64, multiple: Bool)
    /// A mandatory message that reached no queue; its confirm still follows.
    case returned(AMQPReturn)

    /// Whether this event can be the reply to a publish or a `basic.get` on the channel.
    func isReply(on channel: UInt16) -> Bool {
        switch self {
        case .channelClosed(channel, _), .confirmed(channel, _, _), .nacked(channel, _, _), .gotNothing(channel): true
        case .returned(let message): message.channel == channel
        default: false
        }
    }
}

/// A mandatory message that the broker could not route, with the fields that identify it.
package struct AMQPReturn: Sendable {
    package var channel: UInt16
    package var replyCode: Int
    package var replyText: String
    package var exchange: String
    package var routingKey: String
    package var properties: [UInt8]
}
