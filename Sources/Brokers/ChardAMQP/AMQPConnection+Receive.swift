import CChardRabbitMQ
import Glibc

extension AMQPConnection {
    /// How much one call of `receive` takes in at most.
    private enum Turn {
        static let deliveries = 1000
        static let bytes = 4 << 20
    }

    /// Takes in what has arrived, services heartbeats, and returns at once.
    ///
    /// Heartbeats are sent and missed only inside librabbitmq's calls: call this at least every quarter of the
    /// interval.
    /// - Returns: The deliveries that are whole now, in order, and what else the broker said.
    package func receive() throws(AMQPError) -> (batch: DeliveryBatch?, events: [AMQPEvent]) {
        if let closeReason { throw closeReason }
        repeat {
            var frame = amqp_frame_t()
            var nothing = timeval(tv_sec: 0, tv_usec: 0)
            let status = amqp_simple_wait_frame_noblock(state, &frame, &nothing)
            if status == AMQP_STATUS_TIMEOUT.rawValue { break }
            try check(status: status, "reading from the broker")
            try take(frame)
            // With TLS, one read brings one record, which holds only a few messages.
        } while (hasFrames || url.tls) && !receiver.holds(Turn.deliveries, bytes: Turn.bytes)
        // Everything needed was copied.
        buffers.release(state)
        return receiver.take()
    }

    /// Whether something has been read already, which no `poll` on the socket would show.
    package var hasInput: Bool { hasFrames || receiver.hasEvents || closeReason != nil }

    private var hasFrames: Bool { amqp_frames_enqueued(state) != 0 || amqp_data_in_buffer(state) != 0 }

    func take(_ frame: amqp_frame_t) throws(AMQPError) {
        buffers.noteRead(frame.channel)
        switch Int32(frame.frame_type) {
        case AMQP_FRAME_METHOD:
            try take(frame.payload.method, channel: frame.channel)
        case AMQP_FRAME_HEADER:
            let header = frame.payload.properties
            receiver.header(header.raw, bodySize: header.body_size, channel: frame.channel)
        case AMQP_FRAME_BODY:
            receiver.body(frame.payload.body_fragment, channel: frame.channel)
        default:
            break
        }
    }

    private func take(_ method: amqp_method_t, channel: UInt16) throws(AMQPError) {
        guard let decoded = method.decoded else { return }
        switch method.id {
        case UInt32(AMQP_BASIC_DELIVER_METHOD):
            receiver.deliver(decoded.load(as: amqp_basic_deliver_t.self), channel: channel)
        case UInt32(AMQP_BASIC_GET_OK_METHOD):
            receiver.got(decoded.load(as: amqp_basic_get_ok_t.self), channel: channel)
        case UInt32(AMQP_BASIC_GET_EMPTY_METHOD):
            receiver.append(.gotNothing(channel: channel))
        case UInt32(AMQP_BASIC_CANCEL_OK_METHOD):
            let tag = String(decoded.load(as: amqp_basic_cancel_ok_t.self).consumer_tag)
            receiver.append(.consumerEnded(consumerTag: tag))
        case UInt32(AMQP_QUEUE_DECLARE_OK_METHOD):
            let status = AMQPQueueStatus(decoded.load(as: amqp_queue_declare_ok_t.self))
            receiver.append(.queueStatus(channel: channel, status))
        case UInt32(AMQP_BASIC_ACK_METHOD):
            let ack = decoded.load(as: amqp_basic_ack_t.self)
            receiver.append(.confirmed(channel: channel, tag: ack.delivery_tag, multiple: ack.multiple != 0))
        case UInt32(AMQP_BASIC_NACK_METHOD):
            let nack = decoded.load(as: amqp_basic_nack_t.self)
            receiver.append(.nacked(channel: channel, tag: nack.delivery_tag, multiple: nack.multiple != 0))
        case UInt32(AMQP_BASIC_RETURN_METHOD):
            receiver.returned(decoded.load(as: amqp_basic_return_t.self), channel: channel)
        case UInt32(AMQP_BASIC_CANCEL_METHOD):
            let tag = String(decoded.load(as: amqp_basic_cancel_t.self).consumer_tag)
            receiver.append(.consumerCancelled(channel: channel, consumerTag: tag))
        case UInt32(AMQP_CONNECTION_BLOCKED_METHOD):
            let reason = String(decoded.load(as: amqp_connection_blocked_t.self).reason)
            receiver.append(.blocked(reason: reason))
        case UInt32(AMQP_CONNECTION_UNBLOCKED_METHOD):
            receiver.append(.unblocked)
        case UInt32(AMQP_CHANNEL_FLOW_OK_METHOD):
            receiver.append(.pong(channel: channel))
        case UInt32(AMQP_CHANNEL_CLOSE_METHOD):
            try channelClosed(method, channel: channel)
        case UInt32(AMQP_CONNECTION_CLOSE_METHOD):
            let error = AMQPConnection.serverError(method, attempt: "consuming at \(url)")
            confirmClose(because: error)
            throw error
        default:
            break
        }
    }

    private func channelClosed(_ method: amqp_method_t, channel: UInt16) throws(AMQPError) {
        let error = AMQPConnection.serverError(method, attempt: "using channel \(channel) at \(url)")
        receiver.append(.channelClosed(channel: channel, error))
        try confirmClose(of: channel)
    }
}
