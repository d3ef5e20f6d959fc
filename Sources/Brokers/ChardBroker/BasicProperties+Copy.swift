import CeleryProtocol
import OrderedCollections

extension BasicProperties {
    /// Those of a message that is published to its queue again, without what RabbitMQ would not let it pass with.
    package var forTheSameQueue: BasicProperties {
        var properties = self
        // A message that comes to a queue it was dead-lettered from before is dropped; it is known by these headers.
        properties.headers?.removeAll {
            $0.key.hasPrefix("x-death") || $0.key.hasPrefix("x-first-death") || $0.key.hasPrefix("x-last-death")
                // Counted anew for the copy.
                || $0.key == "x-delivery-count" || $0.key == "x-acquired-count"
        }
        // Messages in another user's name are refused.
        properties.userID = nil
        return properties
    }
}
