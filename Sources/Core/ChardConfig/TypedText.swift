/// Finds and removes characters that slip into typed or pasted text: unusual spaces, byte order marks, line endings and
/// stray quotes.
enum TypedText {
    /// Zero-width characters that come with copied text.
    private static let invisible: Set<Unicode.Scalar> = {
        let ranges: [ClosedRange<UInt32>] = [0x200b...0x200f, 0x202a...0x202e, 0x2060...0x2064, 0x2066...0x2069]
        return Set((ranges.flatMap(Array.init) + [0xad, 0xfeff]).compactMap(Unicode.Scalar.init))
    }()
    private static let typographicQuotes: Set<Character> = [
        "\u{201c}", "\u{201d}", "\u{201e}", "\u{201f}", "\u{2018}", "\u{2019}", "\u{201a}", "\u{ab}", "\u{bb}",
    ]

    /// Whether the character is removed from the ends of a value: white space, a control character or an invisible one.
    static func isMargin(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isWhitespace || scalar.value < 0x20 || invisible.contains(scalar)
    }

    /// Whether the character is a space other than the plain one of ASCII.
    static func isUnusualSpace(_ scalar: Unicode.Scalar) -> Bool {
        !scalar.isASCII && scalar.properties.generalCategory == .spaceSeparator
    }

    /// Names the first character that is invisible or looks like a plain space, e.g. `a no-break space (U+00A0)`.
    static func oddity(in text: String) -> String? {
        func isSuspicious(_ scalar: Unicode.Scalar) -> Bool {
            isUnusualSpace(scalar) || invisible.contains(scalar) || scalar.value < 0x20
        }

        guard let scalar = text.unicodeScalars.first(where: isSuspicious) else { return nil }
        let name =
            switch scalar {
            case "\u{a0}", "\u{202f}": "a no-break space"
            case "\u{feff}": "a byte order mark"
            case "\t": "a tab"
            case _ where isUnusualSpace(scalar): "a non-standard space"
            default: "an invisible character"
            }
        let digits = String(scalar.value, radix: 16, uppercase: true)
        let padding = String(repeating: "0", count: max(0, 4 - digits.count))
        return "\(name) (U+\(padding)\(digits))"
    }

    static func hasTypographicQuotes(_ text: String) -> Bool {
        guard let first = text.first, let last = text.last else { return false }
        // A string may end with an apostrophe.
        return typographicQuotes.contains(first) || (typographicQuotes.contains(last) && last != "\u{2019}")
    }

    /// Removes the typographic quotes around a text.
    static func withoutTypographicQuotes(_ text: String) -> String {
        let rest = text.drop(while: typographicQuotes.contains)
        let trailingQuotes = rest.reversed().prefix(while: typographicQuotes.contains).count
        return String(rest.dropLast(trailingQuotes))
    }

    /// The text inside the plain quotes that enclose it; nil if there are none.
    static func unquoted(_ text: String) -> String? {
        guard text.count >= 2, let quote = text.first, quote == "\"" || quote == "'", text.last == quote else {
            return nil
        }
        let inner = text.dropFirst().dropLast()
        return inner.contains(quote) ? nil : String(inner)
    }

    /// A position within a line of YAML.
    private enum Position {
        case lineStart
        case key
        case afterKey
        case text
    }

    /// Replaces the unusual spaces of word processors and web pages where YAML reads structure: in the indentation, and
    /// after a `-` or a key.
    static func withPlainIndentation(_ yaml: String) -> String {
        guard yaml.unicodeScalars.contains(where: isUnusualSpace) else { return yaml }
        var scalars = Array(yaml.unicodeScalars)
        var position = Position.lineStart
        for (index, scalar) in scalars.enumerated() {
            switch (position, scalar) {
            case (_, "\n"): position = .lineStart
            case (_, " "), (.lineStart, "-"): break
            case (.lineStart, _) where isUnusualSpace(scalar), (.afterKey, _) where isUnusualSpace(scalar):
                scalars[index] = " "
            case (.lineStart, _): position = "\"'#{[|>".unicodeScalars.contains(scalar) ? .text : .key
            case (.key, ":"): position = .afterKey
            case (.afterKey, _): position = .text
            default: break
            }
        }
        return String(String.UnicodeScalarView(scalars))
    }
}

extension StringProtocol {
    /// The string without white space and invisible characters at both ends.
    package var trimmed: String {
        let scalars = unicodeScalars.drop(while: TypedText.isMargin)
        guard let end = scalars.lastIndex(where: { !TypedText.isMargin($0) }) else { return "" }
        return String(String.UnicodeScalarView(scalars[...end]))
    }
}
