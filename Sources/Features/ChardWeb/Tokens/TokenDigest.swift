import ChardIO

/// The SHA-256 of a token, compared in constant time. A fast hash suffices, because tokens are long and random.
package struct TokenDigest: Sendable, Hashable {
    private static let prefix = "sha256:"
    private static let byteCount = 32
    private static let minTokenLength = 20

    private var bytes: [UInt8]

    package init(of text: String) { bytes = Digest.sha256(Array(text.utf8)) }

    /// The form that settings and Redis store: `sha256:` and 64 hexadecimal digits.
    package var setting: String { Self.prefix + Digest.hex(bytes) }

    /// Reads a setting, which is either the token or `sha256:` and its digest. Returns nil if the token is too short or
    /// the digest is invalid.
    package init?(setting text: String) {
        guard text.hasPrefix(Self.prefix) else {
            guard text.utf8.count >= Self.minTokenLength else { return nil }
            self.init(of: text)
            return
        }

        let digits = Array(text.dropFirst(Self.prefix.count))
        guard digits.count == 2 * Self.byteCount else { return nil }
        let bytes = stride(from: 0, to: digits.count, by: 2).compactMap {
            UInt8(String(digits[$0...$0 + 1]), radix: 16)
        }
        guard bytes.count == Self.byteCount else { return nil }
        self.init(bytes: bytes)
    }

    private init(bytes: [UInt8]) {
        self.bytes = bytes
    }

    package static func == (lhs: TokenDigest, rhs: TokenDigest) -> Bool {
        Digest.areEqual(lhs.bytes, rhs.bytes)
    }
}
