import OrderedCollections

extension TaskMessage {
    /// The properties of a message that was sent before and may have arrived: its worker looks whether the task has run.
    package static func markedAsRepeat(_ bytes: [UInt8]) -> [UInt8] {
        guard var properties = try? BasicProperties(decoding: bytes) else { return bytes }
        properties.headers = (properties.headers ?? [:]).merging([againHeader: true]) { $1 }
        return (try? properties.encoded()) ?? bytes
    }
}

extension BrokerMessage {
    package init(_ publication: TaskPublication) {
        self.init(
            exchange: publication.exchange,
            routingKey: publication.routingKey,
            properties: publication.properties,
            body: publication.body
        )
    }
}

extension QueueCatalogue {
    /// Where a message for the default exchange goes instead when its queue is a fanout exchange.
    package func addressed(_ message: BrokerMessage) -> BrokerMessage {
        guard message.exchange.isEmpty, broadcasts.contains(message.routingKey) else { return message }
        var message = message
        message.exchange = message.routingKey
        return message
    }
}
