import CChardOpenSSL

/// Hashes, MACs and key derivation, computed by OpenSSL.
package enum Digest {
    package static func sha256(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_sha256(), size: 32) }

    /// Only for names (Lua scripts, version 5 UUIDs), not for security.
    package static func sha1(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_sha1(), size: 20) }

    /// Only for distributing names, not for security.
    package static func md5(_ bytes: [UInt8]) -> [UInt8] { hash(bytes, EVP_md5(), size: 16) }

    /// HMAC-SHA256 (RFC 2104).
    package static func hmac(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        chard_openssl_prepare()
        var code = [UInt8](repeating: 0, count: 32)
        let result = HMAC(EVP_sha256(), key, Int32(key.count), bytes, bytes.count, &code, nil)
        precondition(result != nil, "OpenSSL cannot compute HMAC-SHA256")
        return code
    }

    /// scrypt (RFC 7914) with 32 bytes of output. Nil if OpenSSL rejects the parameters.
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
        // The memory that the algorithm needs, instead of OpenSSL's limit of 32 MiB.
        let memory = 128 * UInt64(blockSize) * UInt64(rounds + parallelism + 2) + 1 << 20
        let (rounds, blockSize, parallelism) = (UInt64(rounds), UInt64(blockSize), UInt64(parallelism))
        let done = EVP_PBE_scrypt(
            text,
            text.count,
            salt,
            salt.count,
            rounds,
            blockSize,
            parallelism,
            memory,
            &key,
            key.count
        )
        return done == 1 ? key : nil
    }

    /// Compares in constant time.
    package static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.count == other.count && CRYPTO_memcmp(one, other, one.count) == 0
    }

    /// In lower-case hex digits.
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
        let done = chard_digest(bytes, bytes.count, &digest, kind)
        precondition(done == 1, "OpenSSL cannot compute this hash; check whether it is in FIPS mode")
        return digest
    }
}
