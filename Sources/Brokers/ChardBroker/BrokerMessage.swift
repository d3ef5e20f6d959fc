import CeleryProtocol

/// A message to publish.
package struct BrokerMessage: Sendable {
    /// Why it is published. A full broker should accept all but a sender's, or workers could not empty the queues.
    package enum Cause: Sendable, Hashable {
        case sender
        /// A task's retry, next step or dead letter.
        case task
        /// The same for Python, which sends one message at a time. As under Celery, it waits for no replica of Redis.
        case pythonTask
        /// It replaces a delivery. The broker removes that in the same step, and publishes nothing if it is gone.
        /// The caller still acknowledges it.
        case move(BrokerDelivery.Receipt)
    }

    /// Empty for the default exchange, where the routing key is the name of a queue.
    package var exchange: String
    package var routingKey: String
    /// Whether the broker returns the message when no queue takes it.
    package var mandatory: Bool
    /// The raw basic properties, flags first (AMQP 0-9-1 §4.2.6).
    package var properties: [UInt8]
    package var body: [UInt8]
    package var cause = Cause.sender
    /// When a delayed message is due. A broker with exact delays sorts by it, because each delay is a little off.
    package var eta: Timestamp?
    /// Whether it waits while the broker blocks publishers. If not, it fails at once with `blocked`.
    package var waitsForRoom = true

    package init(
        exchange: String,
        routingKey: String,
        mandatory: Bool = true,
        properties: [UInt8],
        body: [UInt8]
    ) {
        self.exchange = exchange
        self.routingKey = routingKey
        self.mandatory = mandatory
        self.properties = properties
        self.body = body
    }
}
