import CeleryProtocol
import ChardIO
import Foundation

/// A message that a Python app has already routed and serialized. `chard_worker/outbox/rows.py` writes it.
package struct RecordedMessage: Sendable {
    package let message: BrokerMessage
    package let topology: MessageTopology

    /// Reads a recorded message, and signs and encrypts it according to the settings.
    ///
    /// Returns nil if the fields do not describe a message.
    ///
    /// - Parameter ttl: The time that is left until the broker drops the message.
    package init?(_ fields: CeleryValue, ttl: Duration?, for celery: Celery) throws {
        guard let exchange = fields["exchange"]?.stringValue, let key = fields["routing_key"]?.stringValue,
            var properties = Self.bytes(fields["properties"]), let body = Self.bytes(fields["body"])
        else { return nil }

        if let ttl {
            var decoded = try BasicProperties(decoding: properties)
            decoded.expiration = "\(ttl.nanoseconds / 1_000_000)"
            properties = try decoded.encoded()
        }

        let plain = BrokerMessage(
            exchange: exchange,
            routingKey: key,
            mandatory: fields["mandatory"]?.boolValue ?? true,
            properties: properties,
            body: body
        )
        message = try celery.envelopes?.seal(plain) ?? plain
        topology = MessageTopology(declarations: fields)
    }

    private static func bytes(_ base64: CeleryValue?) -> [UInt8]? {
        guard let text = base64?.stringValue, let data = Data(base64Encoded: text) else { return nil }
        return [UInt8](data)
    }
}
