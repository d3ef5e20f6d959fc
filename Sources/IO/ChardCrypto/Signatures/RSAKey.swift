import CChardOpenSSL

/// The hash function of a signature: Celery's `security_digest`.
package enum SignatureDigest: String, Sendable, CaseIterable {
    case sha256
    case sha384
    case sha512

    fileprivate var algorithm: OpaquePointer? {
        switch self {
        case .sha256: EVP_sha256()
        case .sha384: EVP_sha384()
        case .sha512: EVP_sha512()
        }
    }
}

/// Makes and verifies RSA-PSS signatures with Celery's parameters: MGF1 and the longest salt.
///
/// Sendable because the key never changes, and OpenSSL lets several threads use one key with a context each.
final class RSAKey: @unchecked Sendable {
    private static let minimumBits: Int32 = 2048
    private let key: OpaquePointer

    /// Takes over the caller's reference to the key.
    init(owning key: OpaquePointer) throws(SigningError) {
        let bits = EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA ? EVP_PKEY_get_bits(key) : nil
        guard let bits, bits >= Self.minimumBits else {
            EVP_PKEY_free(key)
            let defect = bits.map { "has \($0) bits" } ?? "is not an RSA key"
            throw SigningError("the key \(defect); use an RSA key with at least \(Self.minimumBits) bits")
        }
        self.key = key
    }

    convenience init(privatePEM pem: [UInt8], password: String?) throws(SigningError) {
        // Without a password argument, OpenSSL would ask for one on the terminal.
        var secret = Array((password ?? "").utf8CString)
        let key = PEMText.read(pem) { PEM_read_bio_PrivateKey($0, nil, nil, &secret) }
        guard let key else {
            throw SigningError("it contains no PEM private key, or the key's password is missing or wrong")
        }
        try self.init(owning: key)
    }

    deinit { EVP_PKEY_free(key) }

    /// Whether both have the same public key.
    func isPair(of other: RSAKey) -> Bool { EVP_PKEY_eq(key, other.key) == 1 }

    func sign(_ bytes: [UInt8], _ digest: SignatureDigest) throws(SigningError) -> [UInt8] {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        var parameters: OpaquePointer?
        var count = Int(EVP_PKEY_get_size(key))
        var signature = [UInt8](repeating: 0, count: count)
        guard EVP_DigestSignInit(context, &parameters, digest.algorithm, nil, key) == 1,
            Self.usePSS(parameters, salt: RSA_PSS_SALTLEN_MAX),
            EVP_DigestSign(context, &signature, &count, bytes, bytes.count) == 1
        else {
            ERR_clear_error()
            throw SigningError("OpenSSL cannot sign with RSA-PSS and \(digest.rawValue); check its FIPS settings")
        }
        return Array(signature.prefix(count))
    }

    func isValid(_ signature: [UInt8], of bytes: [UInt8], _ digest: SignatureDigest) -> Bool {
        let context = EVP_MD_CTX_new()
        defer {
            EVP_MD_CTX_free(context)
            ERR_clear_error()
        }
        var parameters: OpaquePointer?
        return EVP_DigestVerifyInit(context, &parameters, digest.algorithm, nil, key) == 1
            && Self.usePSS(parameters, salt: RSA_PSS_SALTLEN_AUTO)
            && EVP_DigestVerify(context, signature, signature.count, bytes, bytes.count) == 1
    }

    private static func usePSS(_ parameters: OpaquePointer?, salt: Int32) -> Bool {
        EVP_PKEY_CTX_set_rsa_padding(parameters, RSA_PKCS1_PSS_PADDING) > 0
            && EVP_PKEY_CTX_set_rsa_pss_saltlen(parameters, salt) > 0
    }
}

/// Passes PEM text to OpenSSL's readers.
enum PEMText {
    /// Calls `body` with a BIO that reads the text, and clears this thread's OpenSSL errors afterwards.
    static func read<Value>(_ text: [UInt8], _ body: (OpaquePointer?) -> Value) -> Value {
        chard_openssl_prepare()
        return text.withUnsafeBytes { bytes in
            let source = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count)) ?? BIO_new(BIO_s_mem())
            defer {
                BIO_free(source)
                ERR_clear_error()
            }
            return body(source)
        }
    }
}
