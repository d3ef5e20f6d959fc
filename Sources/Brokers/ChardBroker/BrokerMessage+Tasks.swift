import OrderedCollections

extension TaskMessage {
    /// Marks encoded properties as those of a message that was sent before and may have arrived.
    ///
    /// Both the token and `againHeader` are marked, because earlier releases read only the header.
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
    /// The message with a token, if it is a task that is sent for the first time. Brokers without `deduplication` use
    /// it.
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

    /// The message for another attempt to send it, when the previous attempt may have succeeded.
    package var repeated: BrokerMessage {
        let headers = RawHeaders(ofProperties: properties)
        guard let (token, header) = MessageToken.find(in: headers.text) else { return self }
        var message = self
        message.properties = headers.setting(header, to: token.repeated.text) ?? properties
        return message
    }

    /// The ``MessageToken/sendID`` of the message's token, or nil if it has no token.
    package var sendID: String? {
        MessageToken.find(in: RawHeaders(ofProperties: properties).text)?.token.sendID
    }

    /// Asks for a token that later attempts, or other processes, can give to the same message.
    package mutating func request(_ token: MessageToken) {
        let headers = RawHeaders(ofProperties: properties)
        guard let value = token.request.stringValue else { return }
        properties = headers.setting(TaskMessage.tokenHeader, to: value) ?? properties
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
    /// Readdresses a message for a broadcast queue from the default exchange to that queue's fanout exchange.
    package func addressed(_ message: BrokerMessage) -> BrokerMessage {
        guard message.exchange.isEmpty, broadcasts.contains(message.routingKey) else { return message }
        var message = message
        message.exchange = message.routingKey
        return message
    }
}
