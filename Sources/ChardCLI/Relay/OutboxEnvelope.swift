import CeleryWorker
import ChardAMQP
import ChardIO
import Foundation

/// A message that a Python app has already routed and serialized. `chard_worker/outbox/rows.py` writes it.
struct OutboxEnvelope {
    let message: AMQPMessage
    let topology: OutboxTopology

    /// - Parameter ttl: The time that is left until the task expires.
    init(_ json: [UInt8], ttl: Duration?) throws {
        let fields = try JSONParser.parse(json)
        guard let exchange = fields["exchange"]?.stringValue, let key = fields["routing_key"]?.stringValue,
            var properties = Self.bytes(fields["properties"]), let body = Self.bytes(fields["body"])
        else { throw OutboxTask.Invalid("args is NULL, but kwargs is not a message from chard_worker.outbox") }
        if let ttl {
            var decoded = try BasicProperties(decoding: properties)
            decoded.expiration = "\(ttl.nanoseconds / 1_000_000)"
            properties = try decoded.encoded()
        }
        message = AMQPMessage(
            exchange: exchange,
            routingKey: key,
            mandatory: fields["mandatory"]?.boolValue ?? true,
            properties: properties,
            body: body
        )
        topology = .app(exchanges: fields["exchanges"]?.arrayValue ?? [], queues: fields["queues"]?.arrayValue ?? [])
    }

    private static func bytes(_ base64: CeleryValue?) -> [UInt8]? {
        base64?.stringValue.flatMap { Data(base64Encoded: $0) }.map { [UInt8]($0) }
    }
}
