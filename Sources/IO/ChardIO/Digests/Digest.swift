import CChardOpenSSL

/// Hashes, MACs and key derivation, computed by OpenSSL.
package enum Digest {
    package static func sha256(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_sha256(), size: 32) }

    /// SHA-1 is only for deriving names (Lua scripts, version 5 UUIDs), not for security.
    package static func sha1(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_sha1(), size: 20) }

    /// MD5 is only for distributing names evenly, not for security.
    package static func md5(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_md5(), size: 16) }

    /// HMAC-SHA256 (RFC 2104).
    package static func hmac(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        chard_openssl_prepare()
        var code = [UInt8](repeating: 0, count: 32)
        let result = HMAC(EVP_sha256(), key, Int32(key.count), bytes, bytes.count, &code, nil)
        precondition(result != nil, "OpenSSL cannot compute HMAC-SHA256")
        return code
    }

    /// scrypt (RFC 7914) with 32 bytes of output. Returns nil if OpenSSL rejects the parameters.
    package static func scrypt(
        _ password: [UInt8],
        salt: [UInt8],
        rounds: Int,
        blockSize: Int,
        parallelism: Int
    ) -> [UInt8]? {
        chard_openssl_prepare()
        var key = [UInt8](repeating: 0, count: 32)
        let text = password.map { CChar(bitPattern: $0) }
        // OpenSSL's default limit of 32 MiB is replaced with the memory that the algorithm needs, plus 1 MiB.
        let memory = 128 * UInt64(blockSize) * UInt64(rounds + parallelism + 2) + (1 << 20)
        let status = EVP_PBE_scrypt(
            text,
            text.count,
            salt,
            salt.count,
            UInt64(rounds),
            UInt64(blockSize),
            UInt64(parallelism),
            memory,
            &key,
            key.count
        )
        return status == 1 ? key : nil
    }

    /// Compares in constant time.
    package static func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        left.count == right.count && CRYPTO_memcmp(left, right, left.count) == 0
    }

    /// Formats bytes as lowercase hexadecimal digits.
    package static func hex(_ bytes: some Sequence<UInt8>) -> String {
        let bytes = Array(bytes)
        func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10) }
        return String(unsafeUninitializedCapacity: 2 * bytes.count) { text in
            for (index, byte) in bytes.enumerated() {
                text[2 * index] = digit(byte >> 4)
                text[2 * index + 1] = digit(byte & 15)
            }
            return 2 * bytes.count
        }
    }

    private static func hash(_ bytes: [UInt8], _ kind: OpaquePointer?, size: Int) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: size)
        let status = chard_digest(bytes, bytes.count, &digest, kind)
        precondition(status == 1, "OpenSSL cannot compute this hash; check whether it is in FIPS mode")
        return digest
    }
}
