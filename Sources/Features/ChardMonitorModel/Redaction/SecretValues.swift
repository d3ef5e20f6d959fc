import Foundation

/// The values of one task's secret arguments, in the spellings in which its output may repeat them.
package struct SecretValues: Sendable {
    /// Shorter values would match ordinary text.
    private static let shortest = 4
    /// Both bound the time of a search. Of a longer value, only the beginning is removed.
    private static let (longest, most) = (4096, 32)
    private static let notSecret: Set = ["None", "True", "False", "null", "true", "false"]

    /// Longest first, because one can contain another.
    private var values: [[UInt8]] = []

    init() {}

    /// - Parameter printed: Each value as a repr has it: a string, a number, or a container of strings.
    init(printed: [ArraySlice<UInt8>]) {
        for value in printed.prefix(Self.most) {
            let strings = Self.strings(in: value)
            for string in strings.isEmpty ? [value] : strings { add(printed: String(decoding: string, as: UTF8.self)) }
        }
    }

    package var isEmpty: Bool { values.isEmpty }
    /// Approximate bytes of memory.
    package var size: Int { values.reduce(0) { $0 + $1.count + 48 } }

    package mutating func add(_ other: SecretValues) {
        for value in other.values { insert(value) }
    }

    package func removed(from text: String) -> String {
        guard !values.isEmpty else { return text }
        var (text, output) = (text, [UInt8]())
        text.withUTF8 { bytes in
            guard let base = bytes.baseAddress else { return }
            var here = 0
            while here < bytes.count {
                let match = values.first {
                    $0[0] == bytes[here] && $0.count <= bytes.count - here && memcmp(base + here, $0, $0.count) == 0
                }
                if match == nil { output.append(bytes[here]) } else { output += Redaction.mark.utf8 }
                here += match?.count ?? 1
            }
        }
        return String(decoding: output, as: UTF8.self)
    }

    /// Celery's `saferepr` escapes only quotes, an exception's `repr` also backslashes and line breaks, a log line nothing.
    private mutating func add(printed: String) {
        let printed = printed.hasSuffix("...") ? String(printed.dropLast(3)) : printed
        guard !Self.notSecret.contains(printed) else { return }
        insert(Array(printed.utf8))
        // The token of `Bearer TOKEN`.
        for scheme in ["Bearer ", "Basic ", "Token "] where printed.hasPrefix(scheme) {
            insert(Array(printed.utf8.dropFirst(scheme.utf8.count)))
        }
        guard printed.utf8.contains(where: { $0 == UInt8(ascii: "\\") || $0 < 0x20 }) else { return }
        let plain = printed.replacing("\\'", with: "'")
        let escapes = [("\\", "\\\\"), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t")]
        let escaped = escapes.reduce(plain) { $0.replacingOccurrences(of: $1.0, with: $1.1) }
        let unescaped = escapes.reduce(plain) { $0.replacingOccurrences(of: $1.1, with: $1.0) }
        for spelling in [plain, escaped, escaped.replacing("'", with: "\\'"), unescaped] {
            insert(Array(spelling.utf8))
        }
    }

    private mutating func insert(_ value: [UInt8]) {
        let value = Array(value.prefix(Self.longest))
        guard value.count >= Self.shortest, values.count < Self.most, !values.contains(value) else { return }
        values.insert(value, at: values.firstIndex { $0.count < value.count } ?? values.endIndex)
    }

    /// The contents of the quoted strings, except the keys of dictionaries.
    private static func strings(in bytes: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var (strings, rest) = ([ArraySlice<UInt8>](), bytes)
        while strings.count < most, let opening = rest.firstIndex(where: "'\"".utf8.contains) {
            var end = opening + 1
            while end < bytes.endIndex, bytes[end] != bytes[opening] { end += bytes[end] == UInt8(ascii: "\\") ? 2 : 1 }
            end = min(end, bytes.endIndex)
            rest = bytes[end...].dropFirst()
            if rest.first != UInt8(ascii: ":") { strings.append(bytes[opening + 1..<end]) }
        }
        return strings
    }
}
