/// Other people's text in log lines.
package enum LogText {
    /// Without control characters, at which programs take a log for binary, but for ends of lines and tabs.
    static func printable(_ text: String) -> String { escaped(text) { $0 != 0x0a && $0 != 0x09 } }

    /// In one line, so that nobody forges another.
    package static func line(_ text: String) -> String { escaped(text) { _ in true } }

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
