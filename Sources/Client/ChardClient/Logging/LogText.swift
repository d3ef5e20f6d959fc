import ChardIO

/// Makes untrusted text safe for logs and terminals.
package enum LogText {
    /// Escapes line breaks and all other control characters but tabs. The text then cannot forge a line, or send a
    /// command to a terminal.
    package static func line(_ text: String) -> String {
        text.replacingScalars { $0 == "\t" ? nil : escapeSequence(for: $0) }
    }

    /// Joins lines, none of which can begin another.
    package static func lines(_ lines: [String]) -> String { lines.map(line).joined(separator: "\n") }

    /// Like `line`, but keeps line feeds. It is for the output of commands.
    package static func printable(_ text: String) -> String {
        text.replacingScalars { $0 == "\t" || $0 == "\n" ? nil : escapeSequence(for: $0) }
    }

    /// A value of the logfmt format, in quotes if it needs them.
    static func logfmtValue(_ text: String) -> String {
        let escaped = Escape.backslashed(text, special: #"\""#).replacingScalars(escapeSequence)
        let isPlain = escaped.utf8.count == text.utf8.count && !text.contains(ascii: " ") && !text.contains(ascii: "=")
        return isPlain && !text.isEmpty ? text : "\"\(escaped)\""
    }

    /// Python's escape sequence for a control character, or for a separator of lines or paragraphs.
    private static func escapeSequence(for scalar: Unicode.Scalar) -> String? {
        switch scalar.value {
        case 0x09: "\\t"
        case 0x0A: "\\n"
        case 0x0D: "\\r"
        case 0x00...0x0F: "\\x0" + String(scalar.value, radix: 16)
        case 0x10...0x1F, 0x7F...0x9F: "\\x" + String(scalar.value, radix: 16)
        case 0x2028, 0x2029: "\\u" + String(scalar.value, radix: 16)
        default: nil
        }
    }
}
