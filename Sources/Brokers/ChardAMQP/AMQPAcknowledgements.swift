import CChardRabbitMQ
import ChardIO

/// `basic.ack` frames that wait to be sent together.
///
/// librabbitmq sends every ack with a system call of its own; behind one slow task all later acks are single ones, and
/// those calls then cost more than the tasks. So the frames are laid out here (AMQP 0-9-1 §4.2.3: type, channel, size,
/// payload, frame-end) and go out in one call.
struct AMQPAcknowledgements {
    private(set) var bytes: [UInt8] = []

    mutating func append(_ deliveryTag: UInt64, multiple: Bool, channel: UInt16) {
        bytes.append(UInt8(AMQP_FRAME_METHOD))
        bytes.append(bigEndian: channel)
        bytes.append(bigEndian: UInt32(13))  // class, method, delivery tag, bits
        bytes.append(bigEndian: UInt32(AMQP_BASIC_ACK_METHOD))
        bytes.append(bigEndian: deliveryTag)
        bytes.append(multiple ? 1 : 0)
        bytes.append(UInt8(AMQP_FRAME_END))
    }

    mutating func removeAll() { bytes.removeAll(keepingCapacity: true) }
}

extension AMQPConnection {
    /// Notes an acknowledgement; it goes out with the next `flushAcknowledgements`.
    package func acknowledge(_ deliveryTag: UInt64, multiple: Bool, channel: UInt16) {
        acknowledgements.append(deliveryTag, multiple: multiple, channel: channel)
    }

    /// Sends the acknowledgements noted so far.
    package func flushAcknowledgements() throws(AMQPError) {
        guard !acknowledgements.bytes.isEmpty else { return }
        defer { acknowledgements.removeAll() }
        // At most for as long as heartbeats may fail to come.
        let limit = Duration.seconds(max(heartbeat * 2, 5))
        guard try sendDirectly(acknowledgements.bytes, until: .now.advanced(by: limit), "acknowledging") else {
            throw AMQPError(
                .heartbeatMissed,
                attempt: "acknowledging at \(url)",
                reason: "the broker is not accepting data"
            )
        }
    }
}
