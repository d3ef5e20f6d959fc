import CeleryProtocol
import ChardCrypto

/// The reason why a message has failed the check of its signature.
package struct UntrustedMessage: Error, Sendable, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    /// Quotes and truncates text from an untrusted message, so that it is safe in a log line.
    package static func quoted(_ text: String) -> String {
        PythonRepr.full(.string(String(text.unicodeScalars.prefix(200))))
    }
}

extension SigningError: ErrorWithRemedy {
    /// The remedy is empty, because the description already contains it.
    package var remedy: String? { "" }
}

extension SigningSettings {
    /// Puts the body into Celery's `auth` envelope. Does nothing if this program has no key.
    func wrap(_ message: inout MessageParts) throws(SigningError) {
        guard let signer else { return }
        let envelope = AuthEnvelope(
            signature: try signer.sign(message.body, digest),
            contentType: message.properties.contentType ?? "",
            contentEncoding: message.properties.contentEncoding ?? "",
            body: message.body
        )
        message.body = envelope.bytes
        message.properties.contentType = AuthEnvelope.contentType
        message.properties.contentEncoding = "utf-8"
    }

    /// Verifies and removes the envelope.
    ///
    /// - Returns: Whether the message was signed.
    @discardableResult
    func unwrap(_ message: inout MessageParts, isRequired: Bool) throws(UntrustedMessage) -> Bool {
        guard message.properties.contentType == AuthEnvelope.contentType else {
            if isRequired { throw UntrustedMessage("it is not signed") }
            return false
        }
        guard let envelope = AuthEnvelope(message.body) else {
            throw UntrustedMessage("its body is not in the format of Celery's auth serializer")
        }
        try verify(envelope.signature, of: envelope.body, part: "body")
        message.body = envelope.body
        message.properties.contentType = envelope.contentType
        message.properties.contentEncoding = envelope.contentEncoding
        return true
    }

    /// Throws unless a trusted signer has signed the bytes. `part` names them in the error.
    func verify(_ signature: MessageSignature, of bytes: [UInt8], part: String) throws(UntrustedMessage) {
        var signer: String { UntrustedMessage.quoted(signature.signer) }
        switch trustedSigners.verify(signature, of: bytes, digest) {
        case .valid: return
        case .unknownSigner: throw UntrustedMessage("the certificate \(signer) is not in signing.trusted")
        case .expiredCertificate: throw UntrustedMessage("the certificate \(signer) has expired")
        case .invalid:
            throw UntrustedMessage(
                "the signature of its \(part) is invalid: it was altered, or \(signer) does not use \(digest.rawValue)"
            )
        }
    }
}
