import CeleryProtocol
import ChardClient
import ChardDeadLetters
import OrderedCollections

extension Fixture {
    package static func deadLetter(
        _ headers: CeleryMap,
        body: String = "[[1], {}, {}]",
        contentType: String? = "application/json",
        queue: String = "orders.dead"
    ) throws -> DeadMessage {
        var properties = BasicProperties()
        properties.headers = headers
        properties.contentType = contentType
        properties.contentEncoding = "utf-8"
        return deadLetter(try properties.encoded(), Array(body.utf8), queue: queue)
    }

    package static func deadLetter(_ properties: [UInt8], _ body: [UInt8], queue: String = "orders.dead") -> DeadMessage
    {
        let bytes = properties + body
        let batch = DeliveryBatch.single(
            bytes: bytes,
            redelivered: false,
            exchange: 0..<0,
            routingKey: 0..<0,
            properties: 0..<properties.count,
            body: properties.count..<bytes.count
        )
        return DeadMessage(batch, batch.deliveries[0], queue: queue)
    }

    package static let deadHeaders: CeleryMap = [
        "lang": "py", "task": "tasks.add", "id": "abc", "retries": 2, "x-chard-reason": "rejected",
        "x-chard-error": "ValueError('no 12')\nmore", "x-chard-queue": "orders.eu", "x-chard-worker": "w@a",
        "x-chard-time": "2026-11-21T20:00:00+00:00",
    ]
}
