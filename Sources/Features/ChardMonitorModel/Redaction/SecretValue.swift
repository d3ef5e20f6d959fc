import Foundation

/// One secret, which is found however often a `repr` or JSON has escaped its backslashes, quotes and line breaks.
struct SecretValue: Sendable, Equatable {
    private static let backslash = UInt8(ascii: "\\")
    /// Enough for six levels of escaping. It keeps the time of a search linear.
    private static let longestRun = 64

    /// Without escapes.
    let bytes: [UInt8]
    private let isEscapable: Bool

    /// - Parameter printed: Not empty.
    init(_ printed: [UInt8]) {
        var bytes = [UInt8]()
        var here = 0
        printed.withUnsafeBufferPointer { text in
            while here < text.count { bytes.append(Self.read(text, &here)) }
        }
        self.bytes = bytes
        isEscapable = bytes.contains(where: "\\'\"\n\r\t".utf8.contains)
    }

    /// Where the secret ends, if it begins at `start`.
    func end(in text: UnsafeBufferPointer<UInt8>, from start: Int) -> Int? {
        guard bytes.count <= text.count - start, let base = text.baseAddress else { return nil }
        guard isEscapable else {
            return text[start] == bytes[0] && memcmp(base + start, bytes, bytes.count) == 0 ? start + bytes.count : nil
        }
        var here = start
        for index in bytes.indices {
            guard here < text.count else { return nil }
            // A final backslash does not escape what follows the secret.
            if index == bytes.count - 1, bytes[index] == Self.backslash, text[here] == Self.backslash {
                return Self.endOfRun(text, here)
            }
            guard Self.read(text, &here) == bytes[index] else { return nil }
        }
        return here
    }

    /// Reads one byte, with any number of backslashes that escape it. Other backslashes in a row count as one.
    private static func read(_ text: UnsafeBufferPointer<UInt8>, _ here: inout Int) -> UInt8 {
        guard text[here] == backslash else {
            here += 1
            return text[here - 1]
        }
        here = endOfRun(text, here)
        guard here < text.count, let byte = unescaped(text[here]) else { return backslash }
        here += 1
        return byte
    }

    private static func endOfRun(_ text: UnsafeBufferPointer<UInt8>, _ start: Int) -> Int {
        let limit = min(text.count, start + longestRun)
        return text[start..<limit].firstIndex { $0 != backslash } ?? limit
    }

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
