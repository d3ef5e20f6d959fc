/// All the deliveries that one read of the socket brought, in the order in which they came.
///
/// One array holds the bytes of all of them, so that a delivery costs no allocation of its own.
package final class DeliveryBatch: Sendable {
    package let bytes: [UInt8]
    package let deliveries: [BrokerDelivery]

    package init(bytes: [UInt8], deliveries: [BrokerDelivery]) {
        self.bytes = bytes
        self.deliveries = deliveries
    }
}

/// One `basic.deliver` with its content; the ranges point into the batch's bytes.
package struct BrokerDelivery: Sendable {
    package var channel: UInt16
    package var redelivered: Bool
    package var deliveryTag: UInt64
    package var exchange: Range<Int>
    package var routingKey: Range<Int>
    /// The raw basic properties: flags and values as AMQP 0-9-1 §4.2.6 lays them out.
    package var properties: Range<Int>
    package var body: Range<Int>

    package init(
        channel: UInt16,
        redelivered: Bool,
        deliveryTag: UInt64,
        exchange: Range<Int>,
        routingKey: Range<Int>,
        properties: Range<Int>,
        body: Range<Int>
    ) {
        (self.channel, self.redelivered, self.deliveryTag) = (channel, redelivered, deliveryTag)
        (self.exchange, self.routingKey, self.properties, self.body) = (exchange, routingKey, properties, body)
    }
}
