import CeleryProtocol
import ChardCompression
import OrderedCollections

/// Wraps task messages for sending, and unwraps received ones. No other code does either.
///
/// A body is serialized, encrypted, signed and compressed, in this order.
package final class Envelopes: Sendable {
    /// The size to which a body may always inflate, whatever its compression ratio.
    private static let minInflationLimit = 1 << 20

    package let signing: SigningSettings?
    private let cipher: MessageCipher?

    /// Returns nil if both signing and encryption are off.
    package init?(_ configuration: WorkerConfiguration) {
        let cipher = MessageCipher(configuration.encryption)
        guard cipher != nil || configuration.signing != nil else { return nil }
        signing = configuration.signing
        self.cipher = cipher
    }

    // MARK: Sending

    func publication(
        of draft: TaskMessage.Draft,
        exchange: String,
        routingKey: String,
        now: Timestamp
    ) throws -> TaskPublication {
        if signing == nil,
            let encrypted = try cipher?.publication(of: draft, exchange: exchange, routingKey: routingKey, now: now)
        {
            return encrypted
        }

        var plain = draft
        plain.compression = nil
        let publication = try plain.publication(exchange: exchange, routingKey: routingKey, now: now)
        return TaskPublication(try seal(BrokerMessage(publication), compression: draft.compression?.format.headerValue))
    }

    /// Wraps a message that was encoded elsewhere. A body that is already signed is left unchanged.
    package func seal(_ message: BrokerMessage) throws -> BrokerMessage {
        var message = message
        let raw = RawMessage(properties: message.properties, body: message.body)
        guard !raw.looksSigned else {
            try signing?.signHeaders(of: &message)
            return message
        }

        let compression = raw.compression
        let limits = DecodingLimits(maxInflationRatio: .max)
        message.body = try Self.uncompressedBody(of: raw, compression: compression, limits: limits)
        return try seal(message, compression: compression)
    }

    private func seal(_ plain: BrokerMessage, compression: String?) throws -> BrokerMessage {
        var parts = MessageParts(properties: try BasicProperties(decoding: plain.properties), body: plain.body)
        cipher?.encrypt(&parts)
        try signing?.wrap(&parts)
        if let compression {
            parts.body = try Compression.compress(Compression.Format(named: compression), parts.body[...])
            parts.properties.headers?["compression"] = .string(compression)
        }

        var message = plain
        message.properties = try parts.properties.encoded()
        message.body = parts.body
        try signing?.signHeaders(of: &message)
        return message
    }

    // MARK: Receiving

    /// Verifies, decrypts and decodes a message. Nothing in the body is parsed before its signature is verified.
    ///
    /// - Parameter queues: The names of the queue that the message was taken from, or nil if that was checked before.
    package func decode(
        _ message: RawMessage,
        deliveryInfo: DeliveryInfo,
        queues: [String]?,
        accept: AcceptContent,
        limits: DecodingLimits
    ) throws(MessageError) -> TaskMessage {
        if let signing, signing.mode == .strict {
            do throws(UntrustedMessage) {
                let headers = try signing.verifiedHeaders(of: message)
                if let queues {
                    try headers.checkDestination(
                        exchange: deliveryInfo.exchange,
                        routingKey: deliveryInfo.routingKey,
                        queues: queues
                    )
                }
            } catch {
                throw MessageError(.signature, error.description, message.decodedProperties)
            }
        }

        let opened = try open(message, limits: limits)
        do throws(MessageError) {
            return try TaskMessage.decode(
                properties: opened.properties,
                body: opened.body,
                in: opened.bytes,
                deliveryInfo: deliveryInfo,
                accept: accept,
                limits: limits
            )
        } catch {
            throw cipher == nil ? error : error.withoutBody
        }
    }

    /// Returns the message as if it had been sent without compression, signature and encryption.
    ///
    /// - Parameter acceptsUnsigned: Whether to accept a message without a signature. Use it only to display a message.
    package func open(
        _ message: RawMessage,
        limits: DecodingLimits,
        acceptsUnsigned: Bool = false
    ) throws(MessageError) -> RawMessage {
        let isRequired = !acceptsUnsigned && (signing?.mode ?? .optional) != .optional
        var parts = MessageParts(properties: message.content, body: [])
        let compression = message.compression

        do {
            let isSigned = parts.properties.contentType == AuthEnvelope.contentType
            if isSigned || !isRequired {
                parts.body = try Self.uncompressedBody(of: message, compression: compression, limits: limits)
            }
            try signing?.unwrap(&parts, isRequired: isRequired)
        } catch {
            let isUntrusted = isRequired || error is UntrustedMessage
            throw MessageError(isUntrusted ? .signature : nil, "\(error)", message.decodedProperties)
        }

        do {
            try cipher?.decrypt(&parts)
        } catch {
            throw MessageError(
                .cipher(isTemporary: error is MissingKey),
                "\(error)",
                message.decodedProperties
            )
        }

        let opened = message.replacingContent(with: parts)
        guard compression != nil, var properties = opened.decodedProperties else { return opened }
        properties.headers?["compression"] = nil
        guard let encoded = try? properties.encoded() else { return opened }
        return RawMessage(properties: encoded, body: parts.body)
    }

    private static func uncompressedBody(
        of message: RawMessage,
        compression: String?,
        limits: DecodingLimits
    ) throws -> [UInt8] {
        let size = message.body.count
        guard size <= limits.maxBodyBytes else {
            throw CeleryError.unencodable("its body has \(size) bytes, the limit is \(limits.maxBodyBytes)")
        }
        guard let name = compression else { return Array(message.bytes[message.body]) }

        let (inflated, overflow) = size.multipliedReportingOverflow(by: limits.maxInflationRatio)
        let maxBytes = min(limits.maxBodyBytes, overflow ? .max : max(inflated, minInflationLimit))
        let format = try Compression.Format(named: CompressionFormat(name: name)?.headerValue ?? name)
        return try Compression.decompress(format, message.bytes[message.body], maxBytes: maxBytes)
    }
}

extension Celery {
    /// Encodes a task message, and encrypts and signs it if the settings say so.
    @inline(__always)
    package func publication(
        of draft: TaskMessage.Draft,
        exchange: String = "",
        routingKey: String,
        now: Timestamp
    ) throws -> TaskPublication {
        guard let envelopes else { return try draft.publication(exchange: exchange, routingKey: routingKey, now: now) }
        return try envelopes.publication(of: draft, exchange: exchange, routingKey: routingKey, now: now)
    }
}

extension TaskPublication {
    package init(_ message: BrokerMessage) {
        self.init(
            exchange: message.exchange,
            routingKey: message.routingKey,
            properties: message.properties,
            body: message.body
        )
    }
}
