import CeleryProtocol

extension TaskMessage {
    /// A message as Celery would send it, through the wire and back.
    package static func sample(_ change: (inout Draft) -> Void = { _ in }) throws -> TaskMessage {
        var draft = Draft(id: "id-1", task: "examples.add", args: [1, 2], origin: "test")
        change(&draft)
        let publication = try draft.publication(routingKey: "q", now: Timestamp(microsecondsSince1970: 0))
        let bytes = publication.properties + publication.body
        return try decode(
            properties: 0..<publication.properties.count,
            body: publication.properties.count..<bytes.count,
            in: bytes,
            deliveryInfo: DeliveryInfo(exchange: "", routingKey: "q")
        )
    }
}
