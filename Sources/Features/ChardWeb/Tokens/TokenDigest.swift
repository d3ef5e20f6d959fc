import ChardIO

/// The SHA-256 of a token, compared in constant time. A fast hash suffices, because tokens are long and random.
package struct TokenDigest: Sendable, Hashable {
    private var bytes: [UInt8]

    package init(of text: String) { bytes = Digest.sha256(Array(text.utf8)) }

    /// The form that settings and Redis store: `sha256:` and 64 hexadecimal digits.
    package var setting: String { "sha256:" + Digest.hex(bytes) }

    /// From a setting: the token, or `sha256:` and its digest. Nil if the token is too short or the digest is invalid.
    package init?(setting text: String) {
        guard text.hasPrefix("sha256:") else {
            guard text.utf8.count >= 20 else { return nil }
            self.init(of: text)
            return
        }
        self.init(of: "")
        let digits = Array(text.dropFirst("sha256:".count))
        guard digits.count == 64 else { return nil }
        let bytes = stride(from: 0, to: 64, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
        guard bytes.count == 32 else { return nil }
        self.bytes = bytes
    }

    package static func == (one: TokenDigest, other: TokenDigest) -> Bool {
        Digest.areEqual(one.bytes, other.bytes)
    }
}
