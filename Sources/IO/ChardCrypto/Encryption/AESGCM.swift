import CChardOpenSSL

/// AES-256-GCM and the random bytes that it needs; OpenSSL computes both.
enum AESGCM {
    static let keySize = 32
    static let nonceSize = 12
    static let tagSize = 16

    /// Fetched once, because an implicit fetch costs more than encrypting a short message. OpenSSL never changes it.
    nonisolated(unsafe) private static let algorithm: OpaquePointer? = {
        chard_openssl_prepare()
        return EVP_CIPHER_fetch(nil, "AES-256-GCM", nil)
    }()

    static func random(_ count: Int) -> [UInt8] {
        chard_openssl_prepare()
        var bytes = [UInt8](repeating: 0, count: count)
        let status = RAND_bytes(&bytes, Int32(count))
        precondition(status == 1, "OpenSSL has no source of random numbers")
        return bytes
    }

    /// Appends a random nonce, the ciphertext and the tag.
    static func encrypt(
        _ plain: ArraySlice<UInt8>,
        key: [UInt8],
        authenticating header: [UInt8],
        to output: inout [UInt8]
    ) {
        let nonce = random(nonceSize)
        let algorithm = algorithm
        output += nonce
        let start = output.count
        output += plain
        output += repeatElement(0, count: tagSize)
        // The plaintext is encrypted in place.
        let context = EVP_CIPHER_CTX_new()
        defer { EVP_CIPHER_CTX_free(context) }
        let succeeded = output.withUnsafeMutableBufferPointer { buffer in
            guard let text = buffer.baseAddress.map({ $0 + start }) else { return false }
            var size: Int32 = 0
            return EVP_EncryptInit_ex(context, algorithm, nil, key, nonce) == 1
                && EVP_EncryptUpdate(context, nil, &size, header, Int32(header.count)) == 1
                && EVP_EncryptUpdate(context, text, &size, text, Int32(plain.count)) == 1
                && EVP_EncryptFinal_ex(context, text + plain.count, &size) == 1
                && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tagSize), text + plain.count) == 1
        }
        precondition(succeeded, "OpenSSL cannot encrypt with AES-256-GCM")
    }

    /// Decrypts what `encrypt` has appended. Returns nil if the bytes or the header were changed, or the key is wrong.
    static func decrypt(_ sealed: ArraySlice<UInt8>, key: [UInt8], authenticating header: [UInt8]) -> [UInt8]? {
        guard sealed.count >= nonceSize + tagSize else { return nil }
        let nonce = Array(sealed.prefix(nonceSize))
        let algorithm = algorithm
        var output = Array(sealed.dropFirst(nonceSize))
        let count = output.count - tagSize

        let context = EVP_CIPHER_CTX_new()
        defer { EVP_CIPHER_CTX_free(context) }
        let isAuthentic = output.withUnsafeMutableBufferPointer { buffer in
            guard let text = buffer.baseAddress else { return false }
            var size: Int32 = 0
            return EVP_DecryptInit_ex(context, algorithm, nil, key, nonce) == 1
                && EVP_DecryptUpdate(context, nil, &size, header, Int32(header.count)) == 1
                && EVP_DecryptUpdate(context, text, &size, text, Int32(count)) == 1
                && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(tagSize), text + count) == 1
                && EVP_DecryptFinal_ex(context, text + count, &size) == 1
        }
        guard isAuthentic else { return nil }
        output.removeLast(tagSize)
        return output
    }
}
