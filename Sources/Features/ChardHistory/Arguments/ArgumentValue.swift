import ChardMonitorModel

/// An argument's value in a form that is the same for each way to write it, such as `5` and `5.0`.
struct ArgumentValue: Sendable, Hashable {
    /// A letter for the type, then the value.
    let bytes: [UInt8]

    private static let mark = Array(Redaction.mark.utf8)
    private static let constants = ["null": "None", "none": "None", "true": "True", "false": "False"]

    private enum Kind: Unicode.Scalar {
        case string = "s"
        case number = "n"
        case expression = "w"
    }

    private init(_ kind: Kind, _ value: some Sequence<UInt8>) { bytes = [UInt8(ascii: kind.rawValue)] + value }

    /// Reads a value as an event prints it. Returns nil if any part of it is redacted.
    init?(printed text: ArraySlice<UInt8>) {
        guard !text.contains(Self.mark[0]) || text.firstRange(of: Self.mark) == nil else { return nil }
        if let string = ArgumentScanner.content(ofQuoted: text) ?? Self.argument(of: "UUID(", in: text) {
            self.init(.string, string)
        } else if let number = Self.number(Self.argument(of: "Decimal(", in: text)?[...] ?? text) {
            self = number
        } else {
            self.init(.expression, Self.expression(text))
        }
    }

    /// What a value in a search can mean. Without quotes, it also stands for a string.
    static func meanings(ofTyped text: ArraySlice<UInt8>) -> [ArgumentValue] {
        let quoted = ArgumentScanner.content(ofQuoted: text)
        let string = quoted ?? Array(text)
        var meanings = [Self(.string, string)] + spellings(ofUUID: string).map { Self(.string, $0) }
        if quoted == nil {
            let constant = constants[String(decoding: text, as: UTF8.self).lowercased()]
            if let value = Self(printed: constant.map { Array($0.utf8)[...] } ?? text) { meanings.append(value) }
        }
        return meanings
    }

    /// The string in `UUID('…')`.
    private static func argument(of call: String, in text: ArraySlice<UInt8>) -> [UInt8]? {
        guard text.last == UInt8(ascii: ")"), text.starts(with: call.utf8) else { return nil }
        return ArgumentScanner.content(ofQuoted: text.dropFirst(call.utf8.count).dropLast())
    }

    private static func number(_ text: ArraySlice<UInt8>) -> Self? {
        let digits = text.first == UInt8(ascii: "-") ? text.dropFirst() : text
        guard let first = digits.first, isDigit(first) else { return nil }
        // 01234 is a postal code, not the number 1234.
        if first == UInt8(ascii: "0"), digits.count > 1, digits.dropFirst().first != UInt8(ascii: ".") { return nil }
        if digits.allSatisfy(isDigit) { return Self(.number, text) }
        guard let value = Double(String(decoding: text, as: UTF8.self)), value.isFinite else { return nil }
        let canonical = Int(exactly: value).map { "\($0)" } ?? "\(value)"
        return Self(.number, canonical.utf8)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }

    /// A list, a date or another value, without the spaces between its parts and with single quotes.
    private static func expression(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var normalized = [UInt8]()
        var quote = UInt8?.none
        for byte in text {
            if let open = quote {
                if byte == open, normalized.last != UInt8(ascii: "\\") { quote = nil }
                normalized.append(quote == nil ? UInt8(ascii: "'") : byte)
            } else if ArgumentScanner.isQuote(byte) {
                quote = byte
                normalized.append(UInt8(ascii: "'"))
            } else if byte != UInt8(ascii: " ") {
                normalized.append(byte)
            }
        }
        return normalized
    }

    /// Both spellings of a UUID, because apps pass it with or without hyphens. Empty if the text is not a UUID.
    private static func spellings(ofUUID text: [UInt8]) -> [[UInt8]] {
        let hex = String(decoding: text.filter { $0 != UInt8(ascii: "-") }, as: UTF8.self).lowercased()
        guard hex.utf8.count == 32, hex.allSatisfy(\.isHexDigit), !text.allSatisfy(isDigit) else { return [] }
        var hyphenated = Array(hex.utf8)
        for index in [20, 16, 12, 8] { hyphenated.insert(UInt8(ascii: "-"), at: index) }
        return [hyphenated, Array(hex.utf8)]
    }
}
