import CChardOpenSSL

/// The MD5 digest of a name's UTF-8, by which names are spread over stores. It protects nothing: it only has to be the
/// same everywhere, as Python's `hashlib.md5(name.encode())` is.
struct NameHash {
    private let digest: [UInt8]

    init(_ name: String) {
        let bytes = Array(name.utf8)
        var digest = [UInt8](repeating: 0, count: 16)
        let done = chard_digest(bytes, bytes.count, &digest, EVP_md5())
        precondition(done == 1, "OpenSSL cannot compute MD5; check whether it is in FIPS mode")
        self.digest = digest
    }

    /// Python's `int(hexdigest, 16) % divisor`: the 128 bits as one unsigned number.
    func remainder(dividingBy divisor: Int) -> Int {
        let divisor = UInt64(divisor)
        // At most 2³² stores, so that no step overflows.
        precondition(divisor > 0 && divisor <= 1 << 32)
        return Int(digest.reduce(UInt64(0)) { ($0 << 8 | UInt64($1)) % divisor })
    }

    /// The first 64 bits, for a place on a ring.
    var prefix: UInt64 { digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}
