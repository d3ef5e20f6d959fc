import CeleryProtocol

/// Signs and verifies control commands, their replies and events. Without `signing`, messages pass unchanged.
package struct ControlSigning: Sendable {
    /// kombu's queues keep a command for as long.
    private static let commandLifetime = Duration.seconds(300)

    private let settings: SigningSettings?

    package init(_ configuration: WorkerConfiguration) { settings = configuration.signing }

    private var isRequired: Bool { (settings?.mode ?? .optional) != .optional }

    /// Whether an event may come from any user of the broker, although a command may not.
    package var trustsEventsLess: Bool { isRequired && settings?.signsEvents == false }

    /// - Parameter expires: Unix seconds after which no reply is awaited; 0 for never.
    package func message(
        for request: ControlRequest,
        expires: Double,
        exchange: String
    ) throws(BrokerError) -> BrokerMessage {
        let properties = request.properties(expires: expires)
        let message = BrokerMessage(
            exchange: exchange,
            routingKey: "",
            mandatory: false,
            properties: properties,
            body: request.body
        )
        return try signed(message, lifetime: Self.commandLifetime)
    }

    package func signed(reply: BrokerMessage) throws(BrokerError) -> BrokerMessage { try signed(reply, lifetime: nil) }

    package func signed(event: BrokerMessage) throws(BrokerError) -> BrokerMessage {
        settings?.signsEvents == true ? try signed(event, lifetime: nil) : event
    }

    /// - Returns: In strict mode also the signed headers, whose age and nonce the caller must check.
    package func open(command: RawMessage) throws(UntrustedMessage) -> (RawMessage, isSigned: Bool, SignedHeaders?) {
        var headers: SignedHeaders?
        if let settings, settings.mode == .strict { headers = try settings.verifiedHeaders(of: command) }
        let opened = try open(command, isRequired: isRequired)
        return (opened ?? command, opened != nil, headers)
    }

    package func open(reply: RawMessage) throws(UntrustedMessage) -> RawMessage {
        try open(reply, isRequired: isRequired) ?? reply
    }

    package func open(event: RawMessage) throws(UntrustedMessage) -> RawMessage {
        // `chard check` tests its permissions with an empty list of events.
        guard let settings, !event.bytes[event.body].elementsEqual("[]".utf8) else { return event }
        return try open(event, isRequired: isRequired && settings.signsEvents) ?? event
    }

    /// Nil if the message is not signed.
    private func open(_ message: RawMessage, isRequired: Bool) throws(UntrustedMessage) -> RawMessage? {
        guard let settings else { return nil }
        var parts = MessageParts(properties: message.content, body: Array(message.bytes[message.body]))
        return try settings.unwrap(&parts, isRequired: isRequired) ? message.replacingContent(with: parts) : nil
    }

    /// - Parameter lifetime: Nil if the headers are not to be signed.
    private func signed(_ message: BrokerMessage, lifetime: Duration?) throws(BrokerError) -> BrokerMessage {
        guard let settings else { return message }
        var message = message
        do {
            var parts = MessageParts(properties: try BasicProperties(decoding: message.properties), body: message.body)
            try settings.wrap(&parts)
            message.properties = try parts.properties.encoded()
            message.body = parts.body
            if let lifetime { try settings.signHeaders(of: &message, lifetime: lifetime) }
        } catch {
            throw BrokerError(kind: .invalid, attempt: "publishing to \(message.exchange)", reason: "\(error)")
        }
        return message
    }
}
