import OrderedCollections

extension TaskMessage {
    /// The properties of a message that was sent before and may have arrived. Earlier releases read only `againHeader`.
    package static func markedAsRepeat(_ bytes: [UInt8]) -> [UInt8] {
        guard var properties = try? BasicProperties(decoding: bytes) else { return bytes }
        var headers = properties.headers ?? [:]
        headers[againHeader] = true
        if let (token, header) = MessageToken.find(in: { headers[$0]?.stringValue }) {
            headers[header] = .string(token.repeated.text)
        }
        properties.headers = headers
        return (try? properties.encoded()) ?? bytes
    }
}

extension BrokerMessage {
    /// For a broker without `deduplication`: the message with a token, if it is a task that is sent for the first time.
    package var withToken: BrokerMessage {
        var message = self
        guard mandatory, MessageToken.takeRequested(from: &message) == nil else { return message }
        let headers = RawHeaders(ofProperties: properties)
        guard headers.contains("task"), !headers.contains(TaskMessage.tokenHeader),
            !headers.contains(TaskMessage.againHeader)
        else { return message }
        message.properties = headers.setting(TaskMessage.tokenHeader, to: MessageToken().text) ?? properties
        return message
    }

    /// For another attempt to send it, if the last one may have succeeded.
    package var repeated: BrokerMessage {
        let headers = RawHeaders(ofProperties: properties)
        guard let (token, header) = MessageToken.find(in: headers.text) else { return self }
        var message = self
        message.properties = headers.setting(header, to: token.repeated.text) ?? properties
        return message
    }

    /// See ``MessageToken/sendID``. Nil if it has no token.
    package var sendID: String? {
        MessageToken.find(in: RawHeaders(ofProperties: properties).text)?.token.sendID
    }

    /// Asks for a token that later attempts, or other processes, can give to the same message.
    package mutating func request(_ token: MessageToken) {
        let headers = RawHeaders(ofProperties: properties)
        properties =
            token.request.stringValue.flatMap { headers.setting(TaskMessage.tokenHeader, to: $0) } ?? properties
    }

    package init(_ publication: TaskPublication, cause: Cause = .sender) {
        self.init(
            exchange: publication.exchange,
            routingKey: publication.routingKey,
            properties: publication.properties,
            body: publication.body
        )
        self.cause = cause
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
