import CeleryProtocol
import OrderedCollections

/// Celery's task, control and event messages. The input is the length of the properties in two bytes, the properties
/// and the body.
enum MessageTarget {
    private static let accept = try! AcceptContent(["json", "msgpack", "yaml"])
    private static let delivery = DeliveryInfo(exchange: "", routingKey: "celery")
    private static let now = Timestamp(microsecondsSince1970: 1_767_323_045_000_000)

    static func run(_ bytes: [UInt8]) {
        guard bytes.count >= 2 else { return }
        let properties = 2..<min(bytes.count, 2 + Int(bytes[0]) << 8 + Int(bytes[1]))
        let body = properties.upperBound..<bytes.count
        _ = try? ControlRequest(properties: properties, body: body, in: bytes, accept: accept)
        _ = try? ControlReply.decode(properties: properties, body: body, in: bytes, accept: accept)
        _ = try? EventMessage.decode(properties: properties, body: body, in: bytes)
        var json: [UInt8] = []
        MessageJSON.write(properties: properties, in: bytes, delivery, into: &json)
        let letter = try? TaskPublication.deadLetter(
            properties: properties,
            body: body,
            in: bytes,
            routingKey: "dead",
            headers: ["x-chard-reason": "undecodable"]
        )
        precondition(letter != nil, "a message cannot be dead-lettered")
        let message = try? TaskMessage.decode(
            properties: properties,
            body: body,
            in: bytes,
            deliveryInfo: delivery,
            accept: accept
        )
        message.map(use)
    }

    /// Most fields are parsed only when a worker needs them.
    private static func use(_ message: TaskMessage) {
        _ = try? message.body.values()
        _ = (message.properties, message.lang, message.stamps, message.isTold)
        _ = try? message.retryDraft(eta: message.eta).publication(routingKey: "celery", now: now)
        guard let embed = try? message.body.embed else { return }
        for signature in embed.callbacks + embed.errbacks + embed.chain + [embed.chord].compactMap(\.self) {
            var canvas = Canvas(parentID: message.id) { "id" }
            _ = try? canvas.apply(signature, args: [1])
            let draft = try? TaskMessage.Draft(signature, id: "id", origin: "fuzzer", now: now)
            _ = try? draft?.publication(routingKey: "celery", now: now)
        }
    }
}
