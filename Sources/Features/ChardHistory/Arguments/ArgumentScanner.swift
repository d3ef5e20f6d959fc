/// Splits the printed arguments of an event into their top-level values, and reads the values of a search.
///
/// It accepts any text. Unlike `PythonReprReader`, it keeps the complete values that precede a truncated or unusual
/// one.
struct ArgumentScanner {
    typealias Bytes = ArraySlice<UInt8>

    private let bytes: [UInt8]
    private(set) var position = 0

    /// At most this many values of one tuple or dictionary are read.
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

    /// The byte at the current position, or nil at the end.
    var next: UInt8? { position < bytes.count ? bytes[position] : nil }

    mutating func skipSpaces() { while let byte = next, byte <= UInt8(ascii: " ") { position += 1 } }

    /// Skips spaces, and consumes `scalar` if it comes next.
    mutating func take(_ scalar: Unicode.Scalar) -> Bool {
        skipSpaces()
        guard next == UInt8(ascii: scalar) else { return false }
        position += 1
        return true
    }

    mutating func read(while isPart: (UInt8) -> Bool) -> Bytes {
        let start = position
        while let byte = next, isPart(byte) { position += 1 }
        return bytes[start..<position]
    }

    /// Consumes a string and returns it with its quotes. Returns nil if no string comes next, or if it is not closed.
    mutating func quoted() -> Bytes? {
        skipSpaces()
        guard let quote = next, Self.isQuote(quote) else { return nil }
        let start = position
        position += 1
        while let byte = next {
            position += 1
            if byte == quote, bytes[position - 2] != UInt8(ascii: "\\") { return bytes[start..<position] }
        }
        return nil
    }

    /// A value up to the next comma or closing bracket of its container; nil if the text ends before that.
    private mutating func item() -> Bytes? {
        skipSpaces()
        let start = position
        let isClosed = skipValue { $0 == UInt8(ascii: ",") }
        guard isClosed, next != nil, position > start else { return nil }
        return bytes[start..<position]
    }

    /// A value of a search, which ends at a space. Nil if a quote or a bracket is not closed.
    mutating func typed() -> Bytes? {
        skipSpaces()
        let start = position
        var word = self
        let plain = word.read { $0 > UInt8(ascii: " ") }
        // The apostrophe in O'Brien does not start a string.
        guard next.map(Self.isQuote) == true || plain.contains(where: Self.isOpeningBracket) else {
            self = word
            return plain
        }
        return skipValue { $0 <= UInt8(ascii: " ") } ? bytes[start..<position] : nil
    }

    private static func isOpeningBracket(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "(") || byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{")
    }

    private static func isClosingBracket(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: ")") || byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}")
    }

    /// Advances to the first byte outside all quotes and brackets that ends the value.
    ///
    /// - Returns: Whether all of the value's quotes and brackets are closed.
    private mutating func skipValue(until isEnd: (UInt8) -> Bool) -> Bool {
        var depth = 0
        while let byte = next {
            if Self.isQuote(byte) {
                guard quoted() != nil else { return false }
                continue
            }
            let isClosing = Self.isClosingBracket(byte)
            if depth == 0, isClosing || isEnd(byte) { return true }
            if Self.isOpeningBracket(byte) {
                depth += 1
            } else if isClosing {
                depth -= 1
            }
            position += 1
        }
        return depth == 0
    }
}
