extension DeliveryBatch {
    /// A batch of one delivery, for a broker that has no bytes from a socket.
    package static func single(
        _ message: BrokerMessage,
        redelivered: Bool,
        origin: BrokerDelivery.Origin = .queue,
        channel: UInt16,
        tag: UInt64
    ) -> DeliveryBatch {
        let route = Array(message.exchange.utf8) + message.routingKey.utf8
        let (key, body) = (message.exchange.utf8.count, route.count + message.properties.count)
        return single(
            bytes: route + message.properties + message.body,
            redelivered: redelivered,
            origin: origin,
            exchange: 0..<key,
            routingKey: key..<route.count,
            properties: route.count..<body,
            body: body..<body + message.body.count,
            channel: channel,
            tag: tag
        )
    }

    /// A batch of one delivery that was taken from another batch.
    package static func single(
        bytes: [UInt8],
        redelivered: Bool,
        origin: BrokerDelivery.Origin = .queue,
        exchange: Range<Int>,
        routingKey: Range<Int>,
        properties: Range<Int>,
        body: Range<Int>,
        channel: UInt16 = 0,
        tag: UInt64 = 0
    ) -> DeliveryBatch {
        var delivery = BrokerDelivery(
            channel: channel,
            redelivered: redelivered,
            deliveryTag: tag,
            exchange: exchange,
            routingKey: routingKey,
            properties: properties,
            body: body
        )
        delivery.origin = origin
        return DeliveryBatch(bytes: bytes, deliveries: [delivery])
    }
}
