import CeleryProtocol
import OrderedCollections

extension BasicProperties {
    /// The properties for republishing a message to its queue, without those that make RabbitMQ drop or reject it.
    package var forTheSameQueue: BasicProperties {
        var properties = self
        // By these headers, RabbitMQ detects a dead-letter cycle and drops the message.
        properties.headers?.removeAll {
            $0.key.hasPrefix("x-death") || $0.key.hasPrefix("x-first-death") || $0.key.hasPrefix("x-last-death")
                // The copy's count starts at zero.
                || $0.key == "x-delivery-count" || $0.key == "x-acquired-count"
        }
        // RabbitMQ rejects another user's ID.
        properties.userID = nil
        return properties
    }
}
