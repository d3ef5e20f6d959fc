/// Makes untrusted text safe for log lines.
package enum LogText {
    /// Escapes control characters other than newlines and tabs, which make tools treat a log as binary.
    static func printable(_ text: String) -> String {
        escaped(text) { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\t") }
    }

    /// Escapes newlines too, so that the text cannot forge a log line.
    package static func line(_ text: String) -> String { escaped(text) { _ in true } }

    /// Replaces the ASCII control characters for which `isEscaped` is true with escape sequences.
    private static func escaped(_ text: String, _ isEscaped: (UInt8) -> Bool) -> String {
        func isControl(_ byte: UInt8) -> Bool { (byte < 0x20 || byte == 0x7f) && isEscaped(byte) }
        guard text.utf8.contains(where: isControl) else { return text }

        var escaped = ""
        for scalar in text.unicodeScalars {
            guard scalar.isASCII, isControl(UInt8(scalar.value)) else {
                escaped.unicodeScalars.append(scalar)
                continue
            }
            switch scalar {
            case "\n": escaped += "\\n"
            case "\r": escaped += "\\r"
            case "\t": escaped += "\\t"
            default:
                let digits = String(scalar.value, radix: 16)
                escaped += "\\x" + (digits.count < 2 ? "0" : "") + digits
            }
        }
        return escaped
    }
}
