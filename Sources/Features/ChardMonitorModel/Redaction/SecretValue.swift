import Foundation

/// One secret, which is found however often a `repr` or JSON has escaped its backslashes, quotes and line breaks.
struct SecretValue: Sendable, Equatable {
    private static let backslash = UInt8(ascii: "\\")
    /// At most this many backslashes in a row are read at once. That is enough for six levels of escaping, and keeps
    /// the time of a search linear.
    private static let maxBackslashRun = 64

    /// The secret without escapes.
    let bytes: [UInt8]
    /// Whether the secret has a byte that a repr would escape. If not, a plain comparison finds it.
    private let isEscapable: Bool

    /// - Parameter printed: The secret as it was printed. It must not be empty.
    init(_ printed: [UInt8]) {
        var bytes = [UInt8]()
        var position = 0
        printed.withUnsafeBufferPointer { text in
            while position < text.count { bytes.append(Self.read(text, &position)) }
        }
        self.bytes = bytes
        isEscapable = bytes.contains(where: "\\'\"\n\r\t".utf8.contains)
    }

    /// Where the secret ends, if it begins at `start`.
    func end(in text: UnsafeBufferPointer<UInt8>, from start: Int) -> Int? {
        guard bytes.count <= text.count - start, let base = text.baseAddress else { return nil }
        guard isEscapable else {
            let matches = text[start] == bytes[0] && memcmp(base + start, bytes, bytes.count) == 0
            return matches ? start + bytes.count : nil
        }

        var position = start
        for index in bytes.indices {
            guard position < text.count else { return nil }
            // A final backslash does not escape what follows the secret.
            if index == bytes.count - 1, bytes[index] == Self.backslash, text[position] == Self.backslash {
                return Self.endOfRun(text, position)
            }
            guard Self.read(text, &position) == bytes[index] else { return nil }
        }
        return position
    }

    /// Reads one byte, with any number of backslashes that escape it. Other backslashes in a row count as one.
    private static func read(_ text: UnsafeBufferPointer<UInt8>, _ position: inout Int) -> UInt8 {
        guard text[position] == backslash else {
            position += 1
            return text[position - 1]
        }
        position = endOfRun(text, position)
        guard position < text.count, let byte = unescaped(text[position]) else { return backslash }
        position += 1
        return byte
    }

    /// The position after the backslashes that begin at `start`.
    private static func endOfRun(_ text: UnsafeBufferPointer<UInt8>, _ start: Int) -> Int {
        let limit = min(text.count, start + maxBackslashRun)
        return text[start..<limit].firstIndex { $0 != backslash } ?? limit
    }

    /// The byte that a backslash followed by `byte` stands for, or nil if that is not an escape.
    private static func unescaped(_ byte: UInt8) -> UInt8? {
        switch byte {
        case UInt8(ascii: "n"): 0x0A
        case UInt8(ascii: "r"): 0x0D
        case UInt8(ascii: "t"): 0x09
        case UInt8(ascii: "'"), UInt8(ascii: "\""), 0x0A, 0x0D, 0x09: byte
        default: nil
        }
    }
}
