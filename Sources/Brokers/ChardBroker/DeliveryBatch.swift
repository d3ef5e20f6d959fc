/// All the deliveries that one read of the socket brought, in the order in which they came.
///
/// One array holds the bytes of all of them, so that a delivery costs no allocation of its own.
package final class DeliveryBatch: Sendable {
    package let bytes: [UInt8]
    package let deliveries: [BrokerDelivery]
    /// An object that is released with the batch.
    private let attachment: (any AnyObject & Sendable)?

    package init(bytes: [UInt8], deliveries: [BrokerDelivery], attachment: (any AnyObject & Sendable)? = nil) {
        self.attachment = attachment
        self.bytes = bytes
        self.deliveries = deliveries
    }
}

/// One `basic.deliver` with its content; the ranges point into the batch's bytes.
package struct BrokerDelivery: Sendable {
    /// Names a delivery for all connections to a broker with `deduplication`.
    package struct Receipt: Sendable, Hashable {
        package let lease: UInt64
        package let serial: Int

        package init(lease: UInt64, serial: Int) { (self.lease, self.serial) = (lease, serial) }
    }

    package enum Origin: Sendable, Hashable {
        case queue
        /// Its delay has ended, and it has passed the messages in its queue.
        case due
        /// The same, but the broker would not mark its redelivery. So it must be moved, and never started.
        case delayQueue
        /// The reply to ``ConsumerConnection/fetch(from:id:channel:)``.
        case fetch(id: UInt32)
    }

    package var channel: UInt16
    package var redelivered: Bool
    package var origin = Origin.queue
    /// For the implementation: the number of its consumer, or 0.
    package var consumer: UInt16 = 0
    package var deliveryTag: UInt64
    package var exchange: Range<Int>
    package var routingKey: Range<Int>
    /// The raw basic properties: flags and values as AMQP 0-9-1 §4.2.6 lays them out.
    package var properties: Range<Int>
    package var body: Range<Int>
    package var receipt: Receipt?
    /// A digest of what its sender has made unique about the message. 0 if the broker's format has no such field.
    package var senderTag: UInt64 = 0

    /// For the copy that replaces it.
    package var moveCause: BrokerMessage.Cause { receipt.map { .move($0) } ?? .task }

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
