import CeleryProtocol

/// Reads the words, signs, numbers and strings of an expression. Whitespace before each of them is skipped.
struct ExpressionScanner {
    /// How many characters before and after the position an error quotes.
    private static let excerptBefore = 60
    private static let excerptAfter = 40
    /// How many characters of an unexpected token an error quotes.
    private static let maxQuotedTokenLength = 40

    private let source: [Unicode.Scalar]
    var position = 0

    init(_ text: String) { source = Array(text.unicodeScalars) }

    /// The character at this distance from the position.
    subscript(offset: Int) -> Unicode.Scalar? {
        source.indices.contains(position + offset) ? source[position + offset] : nil
    }

    /// Whether the source continues with this text. Whitespace is not skipped.
    func isAt(_ text: String) -> Bool { source[position...].starts(with: text.unicodeScalars) }

    mutating func skipSpace() {
        while let scalar = self[0], scalar.properties.isWhitespace { position += 1 }
    }

    /// Consumes the text if it follows, and returns whether it did.
    mutating func take(_ sign: String) -> Bool {
        skipSpace()
        guard isAt(sign) else { return false }
        position += sign.unicodeScalars.count
        return true
    }

    /// Consumes a keyword if it follows and is not the start of a longer name.
    mutating func take(word: String) -> Bool {
        skipSpace()
        guard isAt(word), !isKeyCharacter(at: word.utf8.count) else { return false }
        position += word.utf8.count
        return true
    }

    private func isKeyCharacter(at offset: Int) -> Bool { self[offset].map(TemplatePath.isKeyCharacter) ?? false }

    private mutating func take(while belongs: (Unicode.Scalar) -> Bool) -> String {
        var text = ""
        while let scalar = self[0], belongs(scalar) {
            text.unicodeScalars.append(scalar)
            position += 1
        }
        return text
    }

    /// Reads the name of a step or a key, which can contain hyphens and start with a digit. It is empty if none
    /// follows.
    mutating func name() -> String {
        skipSpace()
        return take(while: TemplatePath.isKeyCharacter)
    }

    /// Reads the name of a filter, a test or a parameter. It ends at a hyphen, as in `length-1`.
    mutating func identifier() -> String {
        skipSpace()
        return take { $0 != "-" && TemplatePath.isKeyCharacter($0) }
    }

    /// Whether a reference to a step follows. A step's name can look like a number or a keyword: `2fa`, `none`.
    var isAtStep: Bool {
        var lookahead = self
        let name = lookahead.name()
        guard !name.isEmpty, !name.hasPrefix("-"), lookahead.take(".") else { return false }
        return ["result", "status", "error", "error_type"].contains(lookahead.name())
    }

    private static func isDigit(_ scalar: Unicode.Scalar) -> Bool { ("0"..."9").contains(scalar) }

    private func isDigit(at offset: Int) -> Bool { self[offset].map(Self.isDigit) ?? false }

    /// Reads an integer or a float. Returns nil if no number follows.
    mutating func number() throws(TemplateError) -> CeleryValue? {
        guard isDigit(at: 0) || (self[0] == "." && isDigit(at: 1)) else { return .none }
        let whole = digits()
        var text = whole
        if self[0] == "." {
            position += 1
            text += "." + digits()
        }
        text += exponent()

        guard whole.count < 2 || !whole.hasPrefix("0") else {
            throw error("the number \(text) has a leading zero; remove it, or use quotes for a string")
        }
        // A minus sign after a number is an operator, although names can contain it.
        if self[0] != "-", isKeyCharacter(at: 0) { throw unexpected() }

        if text == whole { return Int(text).map(CeleryValue.int) ?? .bigInt(text) }
        guard let number = Double(text), number.isFinite else { throw error("the number \(text) is too large") }
        return .double(number)
    }

    /// Reads an exponent such as `e-3`. It is empty if none follows.
    private mutating func exponent() -> String {
        let hasSign = self[1] == "+" || self[1] == "-"
        let prefixLength = hasSign ? 2 : 1
        guard self[0] == "e" || self[0] == "E", isDigit(at: prefixLength) else { return "" }
        let prefix = self[1] == "-" ? "e-" : "e"
        position += prefixLength
        return prefix + digits()
    }

    /// Reads digits, and drops the underscores between them.
    private mutating func digits() -> String {
        var text = take(while: Self.isDigit)
        while !text.isEmpty, self[0] == "_", isDigit(at: 1) {
            position += 1
            text += take(while: Self.isDigit)
        }
        return text
    }

    /// Reads the rest of a string after its opening quote.
    mutating func string(until quote: Unicode.Scalar) throws(TemplateError) -> String {
        var text = ""
        while true {
            text += take { $0 != quote && $0 != "\\" }
            guard let scalar = self[0] else { throw error("a string has no closing quote") }
            position += 1
            if scalar == quote { return text }
            text.unicodeScalars.append(try escape())
        }
    }

    /// Reads an escape sequence after its backslash.
    private mutating func escape() throws(TemplateError) -> Unicode.Scalar {
        let simple: [Unicode.Scalar: Unicode.Scalar] = [
            "n": "\n", "r": "\r", "t": "\t", "\\": "\\", "'": "'", "\"": "\"",
        ]
        if let scalar = self[0].flatMap({ simple[$0] }) {
            position += 1
            return scalar
        }

        let digitCount = 4
        let hex = (1...digitCount).compactMap { self[$0] }.filter(\.properties.isASCIIHexDigit)
        guard self[0] == "u", hex.count == digitCount,
            let scalar = UInt32(String(String.UnicodeScalarView(hex)), radix: 16).flatMap(Unicode.Scalar.init)
        else { throw error(#"a string has an unknown escape; use \n, \r, \t, \uXXXX, \', \" or \\"#) }
        position += 1 + digitCount
        return scalar
    }

    /// An error that quotes the source around the position.
    func error(_ reason: String) -> TemplateError {
        let shown = max(0, position - Self.excerptBefore)..<min(source.count, position + Self.excerptAfter)
        let text = String(String.UnicodeScalarView(source[shown].map { $0.properties.isWhitespace ? " " : $0 }))
        let before = shown.lowerBound > 0 ? "…" : ""
        let after = shown.upperBound < source.count ? "…" : ""
        return TemplateError("in \"\(before)\(text)\(after)\": \(reason)")
    }

    /// Advice for syntax that other languages have.
    private static let hints = [
        ("&&", "use 'and'"),
        ("||", "use 'or'"),
        ("!", "use 'not'"),
        ("**", "powers are not supported"),
        ("=", "use == to compare"),
        ("?", "use 'a if condition else b' or '| default(…)'"),
        ("(", "function calls are not supported; use a filter, such as '| length'"),
        ("{{", "expressions cannot be nested or follow each other without an operator"),
    ]

    /// An error for the token at the position.
    func unexpected(expected: String? = nil) -> TemplateError {
        var lookahead = self
        lookahead.skipSpace()
        for (sign, hint) in Self.hints where lookahead.isAt(sign) {
            return error("unexpected '\(sign)'; \(hint)")
        }

        let suffix = expected.map { "; expected \($0)" } ?? ""
        guard let scalar = lookahead[0] else { return error("the expression ends too early\(suffix)") }
        let word = lookahead.isAt("}}") ? "}}" : lookahead.name()
        let token = word.isEmpty ? String(scalar) : String(word.prefix(Self.maxQuotedTokenLength))
        return error("unexpected '\(token)'\(suffix)")
    }
}
