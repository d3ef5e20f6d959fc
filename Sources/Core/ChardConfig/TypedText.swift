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

    static func isMargin(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isWhitespace || scalar.value < 0x20 || invisible.contains(scalar)
    }

    /// White space other than a plain space, a tab or a line ending.
    static func isOddBlank(_ scalar: Unicode.Scalar) -> Bool {
        !scalar.isASCII && scalar.properties.generalCategory == .spaceSeparator
    }

    /// The first character that is invisible or looks like a plain space, e.g. `a no-break space (U+00A0)`.
    static func oddity(in text: String) -> String? {
        let isOdd = { isOddBlank($0) || invisible.contains($0) || $0.value < 0x20 } as (Unicode.Scalar) -> Bool
        guard let odd = text.unicodeScalars.first(where: isOdd) else { return nil }
        let name =
            switch odd {
            case "\u{a0}", "\u{202f}": "a no-break space"
            case "\u{feff}": "a byte order mark"
            case "\t": "a tab"
            case _ where isOddBlank(odd): "a non-standard space"
            default: "an invisible character"
            }
        let digits = String(odd.value, radix: 16, uppercase: true)
        return "\(name) (U+\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits))"
    }

    static func hasTypographicQuotes(_ text: String) -> Bool {
        guard let first = text.first, let last = text.last else { return false }
        // A string may end with an apostrophe.
        return typographicQuotes.contains(first) || typographicQuotes.contains(last) && last != "\u{2019}"
    }

    /// Without the typographic quotes around it.
    static func withoutTypographicQuotes(_ text: String) -> String {
        let start = text.drop(while: typographicQuotes.contains)
        return String(start.prefix(start.count - start.reversed().prefix(while: typographicQuotes.contains).count))
    }

    /// The text inside the plain quotes that enclose it; nil if there are none.
    static func unquoted(_ text: String) -> String? {
        guard text.count >= 2, let quote = text.first, quote == "\"" || quote == "'", text.last == quote else {
            return nil
        }
        let inner = text.dropFirst().dropLast()
        return inner.contains(quote) ? nil : String(inner)
    }

    private enum Place {
        case lineStart
        case key
        case behindKey
        case text
    }

    /// Replaces the unusual spaces of word processors and web pages where YAML reads structure: in the indentation, and
    /// after a `-` or a key.
    static func withPlainIndentation(_ yaml: String) -> String {
        guard yaml.unicodeScalars.contains(where: isOddBlank) else { return yaml }
        var scalars = Array(yaml.unicodeScalars)
        var place = Place.lineStart
        for (index, scalar) in scalars.enumerated() {
            switch (place, scalar) {
            case (_, "\n"): place = .lineStart
            case (_, " "), (.lineStart, "-"): break
            case (.lineStart, _) where isOddBlank(scalar), (.behindKey, _) where isOddBlank(scalar):
                scalars[index] = " "
            case (.lineStart, _): place = "\"'#{[|>".unicodeScalars.contains(scalar) ? .text : .key
            case (.key, ":"): place = .behindKey
            case (.behindKey, _): place = .text
            default: break
            }
        }
        return String(String.UnicodeScalarView(scalars))
    }
}

extension StringProtocol {
    /// Without white space and invisible characters at both ends.
    package var trimmed: String {
        let scalars = unicodeScalars.drop(while: TypedText.isMargin)
        guard let end = scalars.lastIndex(where: { !TypedText.isMargin($0) }) else { return "" }
        return String(String.UnicodeScalarView(scalars[...end]))
    }
}
