import CChardRabbitMQ
import ChardIO

extension AMQPConnection {
    /// Takes the message at the head of a queue (`basic.get`), to be acknowledged; nil when the queue is empty.
    ///
    /// The connection must have no consumers: their deliveries would get lost here. RabbitMQ closes the connection if a
    /// quorum queue's leader is down, so nothing else should depend on it.
    /// - Returns: A batch of one, and how many messages still wait.
    package func get(
        _ queue: String,
        channel: UInt16
    ) throws(AMQPError) -> (batch: DeliveryBatch, remaining: Int)? {
        let attempt = "getting a message from queue \(queue)"
        let reply = queue.withAMQPBytes { amqp_basic_get(state, channel, $0, 0) }
        try check(channel, attempt)
        guard reply.reply.id == UInt32(AMQP_BASIC_GET_OK_METHOD), let decoded = reply.reply.decoded else { return nil }
        let answer = decoded.load(as: amqp_basic_get_ok_t.self)
        receiver.got(answer, channel: channel)
        let deadline = MonotonicTime.now.advanced(by: options.answerTimeout)
        while !receiver.holds(1, bytes: .max) {
            try wait(until: deadline, attempt)
        }
        buffers.release(state)
        guard let batch = receiver.takeDeliveries() else { return nil }
        return (batch, Int(answer.message_count))
    }

    /// Sends `basic.get` without waiting. The reply is a delivery or the event `gotNothing`.
    private func requestMessage(from queue: String, channel: UInt16) throws(AMQPError) {
        let status = queue.withAMQPBytes { name in
            var get = amqp_basic_get_t(ticket: 0, queue: name, no_ack: 0)
            return amqp_send_method(state, channel, UInt32(AMQP_BASIC_GET_METHOD), &get)
        }
        try check(status: status, "getting a message from queue \(queue)")
    }

    /// Takes up to `count` messages in one round trip, each as a batch of one. The connection must have no consumers.
    package func get(_ count: Int, from queue: String, channel: UInt16) throws(AMQPError) -> [DeliveryBatch] {
        for _ in 0..<count { try requestMessage(from: queue, channel: channel) }
        var (taken, missing) = ([DeliveryBatch](), count)
        while missing > 0 {
            try wait(until: .now.advanced(by: options.answerTimeout), "getting messages from queue \(queue)")
            if let batch = receiver.takeDeliveries() {
                taken.append(batch)
                missing -= 1
            }
            for event in receiver.takeEvents(of: channel) {
                if case .gotNothing(channel) = event { missing -= 1 }
                if case .channelClosed(channel, let error) = event { throw error }
            }
        }
        buffers.release(state)
        return taken
    }

    /// Publishes messages, and returns when the broker has confirmed them; see `awaitConfirms`.
    ///
    /// - Parameter published: How many the channel has published before, since its confirms were selected.
    package func publish(
        _ messages: [BrokerMessage],
        after published: UInt64,
        timeout: Duration,
        channel: UInt16
    ) throws(AMQPError) -> (returned: [AMQPReturn], rejected: Set<UInt64>) {
        for message in messages {
            try publish(
                exchange: message.exchange,
                routingKey: message.routingKey,
                mandatory: message.mandatory,
                properties: message.properties,
                body: message.body,
                channel: channel
            )
        }
        let tags = published + 1...published + UInt64(messages.count)
        return try awaitConfirms(of: tags, timeout: timeout, channel: channel)
    }

    /// Waits until the broker has confirmed the publishes of the channel with these tags.
    ///
    /// - Returns: Those of them that reached no queue, if they were mandatory, and the tags of those that were nacked.
    /// - Throws: `AMQPError` with code `channelClosed`, `blocked` or `timedOut`.
    private func awaitConfirms(
        of tags: ClosedRange<UInt64>,
        timeout: Duration,
        channel: UInt16
    ) throws(AMQPError) -> (returned: [AMQPReturn], rejected: Set<UInt64>) {
        let attempt = "waiting for a publisher confirm"
        let deadline = MonotonicTime.now.advanced(by: timeout)
        var (missing, returned, blocked) = (Set(tags), [AMQPReturn](), String?.none)
        var rejected: Set<UInt64> = []
        func settle(_ tag: UInt64, multiple: Bool) {
            if multiple { missing = missing.filter { $0 > tag } } else { missing.remove(tag) }
        }
        while true {
            for event in receiver.takeEvents(of: channel) {
                switch event {
                case .confirmed(channel, let tag, let multiple): settle(tag, multiple: multiple)
                case .nacked(channel, let tag, let multiple):
                    // The other confirms must arrive now, or the next channel with this number would receive them.
                    rejected.formUnion(missing.filter { $0 == tag || multiple && $0 < tag })
                    settle(tag, multiple: multiple)
                case .returned(let message) where message.channel == channel: returned.append(message)
                case .channelClosed(channel, let error): throw error
                case .blocked(let reason): blocked = reason
                case .unblocked: blocked = nil
                default: break
                }
            }
            guard !missing.isEmpty else { break }
            do throws(AMQPError) {
                try wait(until: deadline, attempt)
            } catch  where error.code == .timedOut && blocked != nil {
                let reason = "the broker has blocked publishers (\(blocked ?? "")); free memory or disk space on it"
                throw AMQPError(.blocked, attempt: attempt, reason: reason)
            }
        }
        buffers.release(state)
        return (returned, rejected)
    }

    /// Takes in one frame, which it waits for.
    private func wait(until deadline: MonotonicTime, _ attempt: String) throws(AMQPError) {
        let rest = deadline.nanoseconds - MonotonicTime.now.nanoseconds
        guard rest > 0 else {
            throw AMQPError(.timedOut, attempt: attempt, reason: "the broker did not respond in time")
        }
        var frame = amqp_frame_t()
        var limit = Duration.nanoseconds(rest).timeval
        try check(status: amqp_simple_wait_frame_noblock(state, &frame, &limit), attempt)
        try take(frame)
    }
}
