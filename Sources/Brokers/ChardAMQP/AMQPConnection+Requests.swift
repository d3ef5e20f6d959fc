import CChardRabbitMQ

/// Requests that do not wait. Their replies come through `receive`, and a refusal closes the channel later.
extension AMQPConnection {
    /// Within `body`, calls that change consumers do not wait for their replies.
    package func withoutWaiting(_ body: () throws(AMQPError) -> Void) throws(AMQPError) {
        let previous = exchange(&awaitsConsumers, with: false)
        defer { awaitsConsumers = previous }
        try body()
    }

    /// Requests the event `queueStatus`.
    ///
    /// No blocking declaration may run on the same channel meanwhile, because it would consume this reply.
    package func requestStatus(of queue: String, channel: UInt16) throws(AMQPError) {
        let status = queue.withAMQPBytes { name in
            var declare = amqp_queue_declare_t()
            declare.queue = name
            declare.passive = 1
            return amqp_send_method(state, channel, UInt32(AMQP_QUEUE_DECLARE_METHOD), &declare)
        }
        try check(status: status, "looking for queue \(queue)")
    }

    /// Cancels a consumer. The event `consumerEnded` follows its last delivery.
    package func requestCancellation(of consumerTag: String, channel: UInt16) throws(AMQPError) {
        let status = consumerTag.withAMQPBytes { tag in
            var cancel = amqp_basic_cancel_t(consumer_tag: tag, nowait: 0)
            return amqp_send_method(state, channel, UInt32(AMQP_BASIC_CANCEL_METHOD), &cancel)
        }
        try check(status: status, "cancelling consumer \(consumerTag)")
    }
}
