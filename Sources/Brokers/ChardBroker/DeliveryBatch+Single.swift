extension AMQPDeliveryBatch {
    /// A batch of one delivery that was taken from another batch.
    package static func single(
        bytes: [UInt8],
        redelivered: Bool,
        exchange: Range<Int>,
        routingKey: Range<Int>,
        properties: Range<Int>,
        body: Range<Int>,
        channel: UInt16 = 0,
        tag: UInt64 = 0
    ) -> AMQPDeliveryBatch {
        let delivery = AMQPDelivery(
            channel: channel,
            redelivered: redelivered,
            deliveryTag: tag,
            exchange: exchange,
            routingKey: routingKey,
            properties: properties,
            body: body
        )
        return AMQPDeliveryBatch(bytes: bytes, deliveries: [delivery])
    }
}
