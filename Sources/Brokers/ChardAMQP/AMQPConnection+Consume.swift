import CChardRabbitMQ

extension AMQPConnection {
    /// Limits the unacknowledged deliveries of the consumers that are started on the channel after this call.
    ///
    /// - Parameter isGlobal: Limits all consumers of the channel together. Quorum queues refuse that with error 540.
    package func limitPrefetch(_ count: UInt16, isGlobal: Bool = false, channel: UInt16) throws(AMQPError) {
        guard awaitsConsumers else {
            var qos = amqp_basic_qos_t(prefetch_size: 0, prefetch_count: count, global: isGlobal ? 1 : 0)
            let status = amqp_send_method(state, channel, UInt32(AMQP_BASIC_QOS_METHOD), &qos)
            return try check(status: status, "setting the prefetch to \(count)")
        }
        _ = amqp_basic_qos(state, channel, 0, count, isGlobal ? 1 : 0)
        try check(channel, "setting the prefetch to \(count)")
    }

    /// Starts a consumer; deliveries then come through `receive`.
    package func consume(
        _ queue: String,
        consumerTag: String,
        noAck: Bool = false,
        exclusive: Bool = false,
        arguments: [String: QueueArgument] = [:],
        channel: UInt16
    ) throws(AMQPError) {
        let tables = AMQPTableBuilder()
        guard awaitsConsumers else {
            let status = queue.withAMQPBytes { queue in
                consumerTag.withAMQPBytes { tag in
                    var consume = amqp_basic_consume_t(
                        ticket: 0,
                        queue: queue,
                        consumer_tag: tag,
                        no_local: 0,
                        no_ack: noAck ? 1 : 0,
                        exclusive: exclusive ? 1 : 0,
                        nowait: 1,
                        arguments: tables.table(arguments)
                    )
                    return amqp_send_method(state, channel, UInt32(AMQP_BASIC_CONSUME_METHOD), &consume)
                }
            }
            return try check(status: status, "consuming from queue \(queue)")
        }
        _ = queue.withAMQPBytes { queue in
            consumerTag.withAMQPBytes { tag in
                amqp_basic_consume(
                    state,
                    channel,
                    queue,
                    tag,
                    0,
                    noAck ? 1 : 0,
                    exclusive ? 1 : 0,
                    tables.table(arguments)
                )
            }
        }
        try check(channel, "consuming from queue \(queue)")
    }

    /// Ends a consumer. Deliveries that were on their way may still come out of `receive`.
    package func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(AMQPError) {
        guard awaitsConsumers else {
            let status = consumerTag.withAMQPBytes { tag in
                var cancel = amqp_basic_cancel_t(consumer_tag: tag, nowait: 1)
                return amqp_send_method(state, channel, UInt32(AMQP_BASIC_CANCEL_METHOD), &cancel)
            }
            return try check(status: status, "cancelling consumer \(consumerTag)")
        }
        let reply = consumerTag.withAMQPBytes { amqp_basic_cancel(state, channel, $0) }
        try check(channel, "cancelling consumer \(consumerTag)")
        // librabbitmq takes the first reply of this kind, which may be that of a `requestCancellation`.
        if let tag = reply.map({ String($0.pointee.consumer_tag) }), tag != consumerTag {
            receiver.append(.consumerEnded(consumerTag: tag))
        }
    }

    /// Asks for the event `pong`, which shows that the broker has handled everything sent on the channel so far.
    ///
    /// AMQP has no reply to an acknowledgement. `channel.flow` has one, changes nothing, and is not used elsewhere.
    package func ping(channel: UInt16) throws(AMQPError) {
        try flushAcknowledgements()
        var flow = amqp_channel_flow_t(active: 1)
        let status = amqp_send_method(state, channel, UInt32(AMQP_CHANNEL_FLOW_METHOD), &flow)
        try check(status: status, "confirming acknowledgements")
    }

    /// Gives a delivery back to its queue, or to its dead-letter exchange when `requeue` is false.
    package func reject(_ deliveryTag: UInt64, requeue: Bool, channel: UInt16) throws(AMQPError) {
        try flushAcknowledgements()
        try check(
            status: amqp_basic_reject(state, channel, deliveryTag, requeue ? 1 : 0),
            "rejecting a delivery"
        )
    }

    /// Gives back all deliveries up to the tag without counting them as failures (`basic.nack`).
    package func nack(_ deliveryTag: UInt64, multiple: Bool, requeue: Bool, channel: UInt16) throws(AMQPError) {
        try flushAcknowledgements()
        let status = amqp_basic_nack(state, channel, deliveryTag, multiple ? 1 : 0, requeue ? 1 : 0)
        try check(status: status, "requeueing deliveries")
    }
}
