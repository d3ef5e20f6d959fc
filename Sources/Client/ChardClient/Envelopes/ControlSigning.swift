import CeleryProtocol

/// Signs and verifies control commands, their replies and events. Without `signing`, messages pass unchanged.
package struct ControlSigning: Sendable {
    /// How long a signed command is valid. kombu's control queues keep a command for the same time.
    private static let commandLifetime = Duration.seconds(300)

    private let settings: SigningSettings?

    package init(_ configuration: WorkerConfiguration) { settings = configuration.signing }

    private var isRequired: Bool { (settings?.mode ?? .optional) != .optional }

    /// Whether commands must be signed while events need not be, so that any user of the broker can forge an event.
    package var trustsEventsLess: Bool { isRequired && settings?.signsEvents == false }

    /// Encodes and signs a command.
    ///
    /// - Parameter expires: The Unix time in seconds after which no reply is awaited, or 0 for never.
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

    /// Verifies a command, and removes its envelope.
    ///
    /// - Returns: The plain message, whether it was signed, and in strict mode its signed headers. The caller must
    ///   check the headers' age and nonce.
    package func open(
        command: RawMessage
    ) throws(UntrustedMessage) -> (message: RawMessage, isSigned: Bool, headers: SignedHeaders?) {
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

    /// Verifies a message, and removes its envelope. Returns nil if the message is not signed.
    private func open(_ message: RawMessage, isRequired: Bool) throws(UntrustedMessage) -> RawMessage? {
        guard let settings else { return nil }
        var parts = MessageParts(properties: message.content, body: Array(message.bytes[message.body]))
        return try settings.unwrap(&parts, isRequired: isRequired) ? message.replacingContent(with: parts) : nil
    }

    /// - Parameter lifetime: How long the signature of the headers is valid, or nil to sign only the body.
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
