/// What the broker says other than deliveries.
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
    /// A `basic.get` has found its queue empty.
    case gotNothing(channel: UInt16)
    /// A publish was taken over by the broker (or, with `multiple`, all up to it).
    case confirmed(channel: UInt16, tag: UInt64, multiple: Bool)
    case nacked(channel: UInt16, tag: UInt64, multiple: Bool)
    /// A mandatory message that reached no queue; its confirm still follows.
    case returned(AMQPReturn)

    func isReply(on channel: UInt16) -> Bool {
        switch self {
        case .channelClosed(channel, _), .confirmed(channel, _, _), .nacked(channel, _, _), .gotNothing(channel): true
        case .returned(let message): message.channel == channel
        default: false
        }
    }
}

/// A message that came back, with enough to recognize it.
package struct AMQPReturn: Sendable {
    package var channel: UInt16
    package var replyCode: Int
    package var replyText: String
    package var exchange: String
    package var routingKey: String
    package var properties: [UInt8]
}
