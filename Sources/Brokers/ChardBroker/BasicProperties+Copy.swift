import CeleryProtocol
import OrderedCollections

extension BasicProperties {
    /// The properties for republishing a message to its queue, without those that make RabbitMQ drop or reject it.
    package var forTheSameQueue: BasicProperties {
        var properties = self
        properties.headers?.removeAll { Self.isDeliveryHistory(header: $0.key) }
        // RabbitMQ rejects another user's ID.
        properties.userID = nil
        return properties
    }

    /// Whether RabbitMQ records a message's past in this header.
    ///
    /// RabbitMQ would drop a copy with the death headers as a dead-letter cycle. A copy's counts must start at zero.
    private static func isDeliveryHistory(header: String) -> Bool {
        header.hasPrefix("x-death") || header.hasPrefix("x-first-death") || header.hasPrefix("x-last-death")
            || header == "x-delivery-count" || header == "x-acquired-count"
    }
}
