import ChardCrypto

/// One fact about a task's arguments. The index stores its hash, which is keyed if the history is encrypted.
///
/// A positional argument is stored by task name and position, so that writing needs no signature.
struct ArgumentTerm {
    private let bytes: [UInt8]

    private static let hexDigits = Array("0123456789abcdef".utf8)

    init(keyword: some Sequence<UInt8>, value: ArgumentValue) {
        bytes = [UInt8(ascii: "k")] + keyword + [0] + value.bytes
    }

    init(task: String, position: Int, value: ArgumentValue) {
        bytes = [UInt8(ascii: "p"), UInt8(truncatingIfNeeded: position)] + task.utf8 + [0] + value.bytes
    }

    /// A term for the task's name. It lets the index restrict a search to that name, and find the names whose signature
    /// a search needs.
    init(task: String, hasPositional: Bool) { bytes = [UInt8(ascii: hasPositional ? "a" : "n")] + task.utf8 }

    /// The token in an unencrypted history: the term's FNV-1a hash.
    var plainToken: String {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        return Self.token(hash)
    }

    /// The token to store, which is a keyed hash if the history has keys.
    func token(_ keys: KeyRing?) -> String { keys.map { Self.token($0.hash(bytes)) } ?? plainToken }

    /// The token for a task that was encrypted before encryption was turned off. Nil if there is no key.
    var keyedToken: String? { KeyRing.hashes(bytes).first.map(Self.token) }

    /// Every token that the term may have been stored as, with any key or none.
    var allTokens: [String] { [plainToken] + KeyRing.hashes(bytes).map(Self.token) }

    private static func token(_ hash: [UInt8]) -> String {
        let leadingBytes: UInt64 = hash.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return token(leadingBytes)
    }

    /// All tokens have the same length, so none is a part of another.
    private static func token(_ hash: UInt64) -> String {
        String(decoding: (0..<16).map { hexDigits[Int(hash >> UInt64($0 * 4) & 15)] }, as: UTF8.self)
    }
}
