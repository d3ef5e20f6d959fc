import ChardIO

/// One key of a key file. The key is never used directly: each purpose derives its own value with HMAC and a label.
package struct EncryptionKey: Sendable, Hashable, CustomStringConvertible {
    /// The key's name in ciphertexts. It is derived from the key, so that two different keys never share one.
    package let id: String
    private let secret: [UInt8]

    private init(secret: [UInt8]) {
        self.secret = secret
        id = String(Digest.hex(Digest.hmac(Array("id".utf8), key: secret)).prefix(Ciphertext.idSize))
    }

    init?(base64 text: Substring) {
        guard let secret = Base64Text.decode(Array(text.utf8)[...]), secret.count == AESGCM.keySize else { return nil }
        self.init(secret: secret)
    }

    package static func random() -> EncryptionKey { EncryptionKey(secret: AESGCM.random(AESGCM.keySize)) }

    package var description: String { "key \(id)" }

    var base64: String { String(decoding: Base64Text.encode(secret), as: UTF8.self) }

    /// Derives the AES key for one salt.
    func subkey(salt: [UInt8]) -> [UInt8] { Digest.hmac(Array("encrypt".utf8) + salt, key: secret) }

    /// Computes a keyed hash, which does not reveal the bytes.
    func hash(_ bytes: [UInt8]) -> [UInt8] { Digest.hmac(Array("hash".utf8) + bytes, key: secret) }
}
