import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// Encrypts task messages, like the serializer in `python/chard_worker/encryption/messages.py`.
///
/// The plaintext is either a JSON body or `\0<content type>\0<content encoding>\0<body>`. The printed arguments in the
/// headers are encrypted separately and are not decrypted here, because workers only pass them on to monitors.
struct MessageCipher: Sendable {
    /// The keys to encrypt with, or nil if messages are only decrypted.
    let keys: KeyRing?

    private static let json = ContentType.json.mime

    init?(_ settings: EncryptionSettings) {
        guard settings.ring != nil else { return nil }
        keys = settings.keys
    }

    /// Encrypts the body and the printed arguments. A message that is already encrypted is left unchanged.
    func encrypt(_ message: inout MessageParts) {
        guard let keys, message.properties.contentType != Ciphertext.contentType else { return }
        for name in ["argsrepr", "kwargsrepr"] {
            guard let text = message.properties.headers?[name]?.stringValue else { continue }
            message.properties.headers?[name] = .string(keys.hiding(arguments: text))
        }
        let type = message.properties.contentType ?? ""
        let encoding = message.properties.contentEncoding ?? ""
        let plaintext = type == Self.json ? message.body : Array("\0\(type)\0\(encoding)\0".utf8) + message.body
        message.body = keys.encrypt(plaintext)
        message.properties.contentType = Ciphertext.contentType
        message.properties.contentEncoding = "utf-8"
    }

    /// Encodes and encrypts a draft without decoding its headers again, which would cost more than the encryption.
    ///
    /// - Returns: Nil if this fast path does not apply, and the message must go through `encrypt`.
    func publication(
        of draft: TaskMessage.Draft,
        exchange: String,
        routingKey: String,
        now: Timestamp
    ) throws -> TaskPublication? {
        guard let keys, draft.compression == nil, draft.headers["argsrepr"] == nil, draft.headers["kwargsrepr"] == nil
        else { return nil }

        var draft = draft
        let printed = keys.hiding(TaskEvent.Description(draft))
        draft.argsRepr = printed.args
        draft.kwargsRepr = printed.kwargs
        var publication = try draft.publication(exchange: exchange, routingKey: routingKey, now: now)

        let plain = RawMessage(properties: publication.properties, body: [])
        var parts = MessageParts(properties: plain.content, body: publication.body)
        encrypt(&parts)
        publication.properties =
            plain.replacingContent(with: MessageParts(properties: parts.properties, body: [])).bytes
        publication.body = parts.body
        return publication
    }

    /// Restores the body, content type and content encoding. Leaves an unencrypted message as it is.
    func decrypt(_ message: inout MessageParts) throws {
        guard message.properties.contentType == Ciphertext.contentType else { return }
        do {
            message.body = try Ciphertext.decrypt(message.body[...])
        } catch  where error.isMissingKey {
            throw MissingKey(description: error.description)
        }

        guard message.body.first == 0 else {
            message.properties.contentType = Self.json
            message.properties.contentEncoding = "utf-8"
            return
        }

        let fields = message.body.split(separator: 0, maxSplits: 3, omittingEmptySubsequences: false)
        guard fields.count == 4 else { throw DecryptionError.damaged }
        message.properties.contentType = String(decoding: fields[1], as: UTF8.self)
        message.properties.contentEncoding = String(decoding: fields[2], as: UTF8.self)
        message.body = Array(fields[3])
    }
}

/// The key with which a message was encrypted is not in the key file yet.
package struct MissingKey: Error, ErrorWithRemedy, CustomStringConvertible {
    package let description: String

    package init(description: String) { self.description = description }

    package var remedy: String? { DecryptionError.missingKey(id: "").remedy }
}
