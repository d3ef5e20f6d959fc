/// Splits the printed arguments of an event into their top-level values, and reads the values of a search.
///
/// It accepts any text. Unlike `PythonReprReader`, it keeps the complete values that precede a truncated or unusual one.
struct ArgumentScanner {
    typealias Bytes = ArraySlice<UInt8>

    private let bytes: [UInt8]
    private(set) var place = 0

    /// The values of one tuple or dictionary that are read.
    private static let maxValues = 64

    init(_ text: String) { bytes = Array(text.utf8) }

    /// The values of `(5, 'a')`, as they are written.
    static func positional(_ text: String) -> [Bytes] {
        var scanner = Self(text)
        var values = [Bytes]()
        guard scanner.take("(") || scanner.take("[") else { return [] }
        while values.count < maxValues, let value = scanner.item() {
            values.append(value)
            guard scanner.take(",") else { break }
        }
        return values
    }

    /// The names and values of `{'n': 5}`.
    static func keywords(_ text: String) -> [(name: [UInt8], value: Bytes)] {
        var scanner = Self(text)
        var pairs = [(name: [UInt8], value: Bytes)]()
        guard scanner.take("{") else { return [] }
        while pairs.count < maxValues, let key = scanner.quoted(), scanner.take(":"), let value = scanner.item() {
            pairs.append((content(ofQuoted: key) ?? [], value))
            guard scanner.take(",") else { break }
        }
        return pairs
    }

    /// The characters of a quoted string; nil for any other value. Celery's `saferepr` escapes only the quote.
    static func content(ofQuoted value: Bytes) -> [UInt8]? {
        guard value.count >= 2, let quote = value.first, isQuote(quote), value.last == quote else { return nil }
        var content: [UInt8] = []
        content.reserveCapacity(value.count)
        for byte in value.dropFirst().dropLast() {
            if byte == quote {
                guard content.popLast() == UInt8(ascii: "\\") else { return nil }
            }
            content.append(byte)
        }
        return content
    }

    static func isQuote(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "'") || byte == UInt8(ascii: "\"") }

    var next: UInt8? { place < bytes.count ? bytes[place] : nil }

    mutating func skipSpaces() { while let byte = next, byte <= UInt8(ascii: " ") { place += 1 } }

    mutating func take(_ scalar: Unicode.Scalar) -> Bool {
        skipSpaces()
        guard next == UInt8(ascii: scalar) else { return false }
        place += 1
        return true
    }

    mutating func read(while isPart: (UInt8) -> Bool) -> Bytes {
        let start = place
        while let byte = next, isPart(byte) { place += 1 }
        return bytes[start..<place]
    }

    /// A string with its quotes; nil if there is none, or it has no end.
    mutating func quoted() -> Bytes? {
        skipSpaces()
        guard let quote = next, Self.isQuote(quote) else { return nil }
        let start = place
        place += 1
        while let byte = next {
            place += 1
            if byte == quote, bytes[place - 2] != UInt8(ascii: "\\") { return bytes[start..<place] }
        }
        return nil
    }

    /// A value up to the next comma or closing bracket of its container; nil if the text ends before that.
    private mutating func item() -> Bytes? {
        skipSpaces()
        let start = place
        return skipValue { $0 == UInt8(ascii: ",") } && next != nil && place > start ? bytes[start..<place] : nil
    }

    /// A value of a search, which ends at a space. Nil if a quote or a bracket is not closed.
    mutating func typed() -> Bytes? {
        skipSpaces()
        let start = place
        var word = self
        let plain = word.read { $0 > UInt8(ascii: " ") }
        // The apostrophe in O'Brien does not start a string.
        guard next.map(Self.isQuote) == true || plain.contains(where: Self.opens) else {
            self = word
            return plain
        }
        return skipValue { $0 <= UInt8(ascii: " ") } ? bytes[start..<place] : nil
    }

    private static func opens(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "(") || byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{")
    }

    /// - Returns: Whether all of its quotes and brackets are closed.
    private mutating func skipValue(until isEnd: (UInt8) -> Bool) -> Bool {
        var depth = 0
        while let byte = next {
            if Self.isQuote(byte) {
                guard quoted() != nil else { return false }
                continue
            }
            let closes = byte == UInt8(ascii: ")") || byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}")
            if depth == 0, closes || isEnd(byte) { return true }
            depth += Self.opens(byte) ? 1 : closes ? -1 : 0
            place += 1
        }
        return depth == 0
    }
}
