import CeleryProtocol
import OrderedCollections

extension QueueAccess {
    /// Republishes a taken message at the end of its queue, if it has used up half of the queue's delivery limit.
    ///
    /// A quorum queue counts how often a message has returned, and drops it at the limit. The other half is left for
    /// readers that are killed.
    package func renewIfNearLimit(
        _ batch: DeliveryBatch,
        in queue: String,
        deliveryLimit: Int,
        timeout: Duration
    ) throws(BrokerError) {
        let counters = ["x-acquired-count", "x-delivery-count"]
        guard let delivery = batch.deliveries.first else { return }
        var encoded = Array(batch.bytes[delivery.properties])
        let decoded = try? BasicProperties(decoding: encoded)
        let count = counters.lazy.compactMap { decoded?.headers?[$0]?.intValue }.first ?? 0
        guard count >= deliveryLimit / 2 else { return }

        if var properties = decoded {
            properties.headers?.removeAll { counters.contains($0.key) }
            properties.userID = nil
            encoded = (try? properties.encoded()) ?? encoded
        }
        let body = Array(batch.bytes[delivery.body])
        let copy = BrokerMessage(exchange: "", routingKey: queue, properties: encoded, body: body)
        guard try publish([copy], timeout: timeout).isEmpty else { return }
        try acknowledge([delivery.deliveryTag])
    }
}

/// The number of deliveries after which a quorum queue drops a message.
package enum DeliveryLimit {
    /// The lowest that a queue may have. Assume it where the real one is unknown.
    package static let lowest = 2
}
