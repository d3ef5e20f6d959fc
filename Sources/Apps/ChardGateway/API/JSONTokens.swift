/// The ranges of the strings, words and punctuation of a JSON text. It checks nothing, and needs no recursion.
struct JSONTokens: Sequence, IteratorProtocol {
    private let bytes: [UInt8]
    private var index = 0

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    mutating func next() -> Range<Int>? {
        while index < bytes.count, Self.isSpace(bytes[index]) { index += 1 }
        guard index < bytes.count else { return nil }
        let start = index
        index += 1
        if bytes[start] == UInt8(ascii: "\"") {
            while index < bytes.count, bytes[index] != bytes[start] {
                index += bytes[index] == UInt8(ascii: "\\") ? 2 : 1
            }
            index = Swift.min(index + 1, bytes.count)
        } else if !Self.isPunctuation(bytes[start]) {
            while index < bytes.count, !Self.isSpace(bytes[index]), !Self.isPunctuation(bytes[index]) { index += 1 }
        }
        return start..<index
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 }

    private static func isPunctuation(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "[", "]", "{", "}", ",", ":": true
        default: false
        }
    }
}
