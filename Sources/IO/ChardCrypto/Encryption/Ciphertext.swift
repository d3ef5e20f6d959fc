import CChardOpenSSL

/// Why a ciphertext cannot be read.
package enum DecryptionError: Error, Hashable, CustomStringConvertible {
    case missingKey(id: String)
    case damaged

    package var isMissingKey: Bool { self != .damaged }

    package var description: String {
        switch self {
        case .missingKey(let id): "the data is encrypted with the key \(id), which is not in encryption.key_file"
        case .damaged: "the encrypted data is damaged or has been altered"
        }
    }
}

/// The one format of everything that is encrypted at rest. `python/chard_worker/encryption/keys.py` writes the same.
///
///     chard:1:<key ID>:<base64 of salt, nonce, ciphertext and tag>
///
/// The format is text, so that it fits into JSON, headers and SQL, and so that a search finds a key's remaining uses.
/// Encrypting needs a `KeyRing`. Decrypting does not, because the key is looked up by its ID in all key files of the
/// process.
package enum Ciphertext {
    package static let prefix = "chard:1:"
    /// The content type of a message whose body is a ciphertext.
    package static let contentType = "application/x-chard-encrypted"
    /// The number of hexadecimal digits in a key's ID.
    static let idSize = 8
    static let saltSize = 16
    private static let prefixBytes = Array(prefix.utf8)
    private static let headerSize = prefixBytes.count + idSize + 1

    /// Whether the bytes start like a ciphertext.
    package static func matches(_ bytes: some Sequence<UInt8>) -> Bool { bytes.starts(with: prefixBytes) }

    package static func decrypt(_ text: ArraySlice<UInt8>) throws(DecryptionError) -> [UInt8] {
        guard let id = keyID(of: text), let bytes = Base64Text.decode(text.dropFirst(headerSize)),
            bytes.count > saltSize
        else { throw .damaged }
        guard let key = KeyRing.subkey(of: id, salt: Array(bytes[..<saltSize])) else { throw .missingKey(id: id) }
        guard let plain = AESGCM.decrypt(bytes[saltSize...], key: key, authenticating: Array(text.prefix(headerSize)))
        else { throw .damaged }
        return plain
    }

    /// Decrypts a value that may have been stored without encryption. Its plain form must never have the prefix.
    package static func decryptIfNeeded(_ bytes: [UInt8]) throws(DecryptionError) -> [UInt8] {
        matches(bytes) ? try decrypt(bytes[...]) : bytes
    }

    /// Decrypts text for display. Plain text, and a ciphertext that cannot be read, are returned unchanged.
    package static func revealed(_ text: String) -> String {
        guard matches(text.utf8), let plain = try? decrypt(Array(text.utf8)[...]) else { return text }
        return String(decoding: plain, as: UTF8.self)
    }

    /// Finds the ciphertexts inside a stored value, such as a JSON document.
    package static func all(in bytes: [UInt8]) -> [(range: Range<Int>, keyID: String)] {
        var ciphertexts: [(range: Range<Int>, keyID: String)] = []
        var next = 0
        while let start = bytes[next...].firstIndex(of: prefixBytes[0]) {
            next = start + 1
            guard let id = keyID(of: bytes[start...]) else { continue }
            next = bytes[(start + headerSize)...].firstIndex { !Base64Text.contains($0) } ?? bytes.count
            ciphertexts.append((start..<next, id))
        }
        return ciphertexts
    }

    static func header(keyID: String) -> [UInt8] { Array("\(prefix)\(keyID):".utf8) }

    private static func keyID(of text: ArraySlice<UInt8>) -> String? {
        guard matches(text), text.count >= headerSize, text[text.startIndex + headerSize - 1] == UInt8(ascii: ":")
        else { return nil }
        let id = text.dropFirst(prefixBytes.count).prefix(idSize)
        return id.allSatisfy(isLowercaseHexDigit) ? String(decoding: id, as: UTF8.self) : nil
    }

    private static func isLowercaseHexDigit(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "f"): true
        default: false
        }
    }
}

/// Padded Base64, computed by OpenSSL so that no `Data` is needed.
enum Base64Text {
    /// Whether the byte is in the alphabet, including the padding.
    static func contains(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "+", "/", "=": true
        default: false
        }
    }

    /// Returns `head` followed by the encoded bytes.
    static func encode(_ bytes: [UInt8], after head: [UInt8] = []) -> [UInt8] {
        // OpenSSL adds a zero byte.
        var text = [UInt8](repeating: 0, count: head.count + (bytes.count + 2) / 3 * 4 + 1)
        text.replaceSubrange(0..<head.count, with: head)
        text.withUnsafeMutableBufferPointer { buffer in
            _ = EVP_EncodeBlock(buffer.baseAddress.map { $0 + head.count }, bytes, Int32(bytes.count))
        }
        text.removeLast()
        return text
    }

    static func decode(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        guard !text.isEmpty, text.count.isMultiple(of: 4), let count = Int32(exactly: text.count) else { return nil }
        var bytes = [UInt8](repeating: 0, count: text.count / 4 * 3)
        let size = text.withUnsafeBufferPointer { EVP_DecodeBlock(&bytes, $0.baseAddress, count) }
        guard size == bytes.count else { return nil }
        bytes.removeLast(text.suffix(2).count { $0 == UInt8(ascii: "=") })
        return bytes
    }
}
