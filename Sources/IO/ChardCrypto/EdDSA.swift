import CChardOpenSSL

/// Verifies Ed25519 and Ed448 signatures (RFC 8032) with OpenSSL.
package enum EdDSA: String, Sendable {
    case ed25519 = "Ed25519"
    case ed448 = "Ed448"

    /// The size of a public key in bytes. A signature is twice as long.
    package var keySize: Int { self == .ed25519 ? 32 : 57 }

    package func isValid(signature: [UInt8], of message: [UInt8], publicKey: [UInt8]) -> Bool {
        chard_openssl_prepare()
        // An error that stays in this thread's queue would fail its next TLS call.
        defer { ERR_clear_error() }
        let type = self == .ed25519 ? NID_ED25519 : NID_ED448
        guard let key = EVP_PKEY_new_raw_public_key(type, nil, publicKey, publicKey.count) else { return false }
        defer { EVP_PKEY_free(key) }
        guard let context = EVP_MD_CTX_new() else { return false }
        defer { EVP_MD_CTX_free(context) }
        return EVP_DigestVerifyInit(context, nil, nil, nil, key) == 1
            && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
    }
}
