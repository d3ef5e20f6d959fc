import CeleryProtocol
import ChardCrypto
import Foundation

/// The format of Celery's `auth` serializer (`celery/security/serialization.py`). Its signature covers only the body.
struct AuthEnvelope {
    static let contentType = "application/data"
    /// The signer, the signature, the content type and the content encoding precede the body.
    private static let leadingFieldCount = 4
    private static let separator: [UInt8] = [0, 1]

    var signature: MessageSignature
    var contentType: String
    var contentEncoding: String
    var body: [UInt8]

    /// The encoded envelope, which becomes the message's body.
    var bytes: [UInt8] {
        let fields = [
            Array(signature.signer.utf8).base64,
            signature.bytes.base64,
            Array(contentType.utf8),
            Array(contentEncoding.utf8),
            body,
        ]
        return Array(fields.joined(separator: Self.separator)).base64
    }
}

extension AuthEnvelope {
    /// Parses an encoded envelope. Returns nil if the bytes have another format.
    init?(_ bytes: [UInt8]) {
        guard let packed = [UInt8](base64: bytes) else { return nil }
        var fields: [[UInt8]] = []
        var rest = packed[...]
        while fields.count < Self.leadingFieldCount {
            guard let end = rest.firstIndex(of: 0), rest[end...].starts(with: Self.separator) else { return nil }
            fields.append(Array(rest[..<end]))
            rest = rest[(end + Self.separator.count)...]
        }

        guard let signer = [UInt8](base64: fields[0]), let signature = [UInt8](base64: fields[1]) else { return nil }
        self.signature = MessageSignature(signer: String(decoding: signer, as: UTF8.self), bytes: signature)
        contentType = String(decoding: fields[2], as: UTF8.self)
        contentEncoding = String(decoding: fields[3], as: UTF8.self)
        body = Array(rest)
    }
}

extension [UInt8] {
    var base64: [UInt8] { [UInt8](Data(self).base64EncodedData()) }

    init?(base64 text: some Sequence<UInt8>) {
        guard let data = Data(base64Encoded: Data(text)) else { return nil }
        self.init(data)
    }
}
