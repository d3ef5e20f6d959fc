import ChardIO

/// The values of one task's secret arguments, which its output may repeat.
package struct SecretValues: Sendable {
    /// Shorter values would match ordinary text.
    private static let minLength = 4
    /// Only this many bytes of a longer value are removed. Like `maxValues`, it bounds the time of a search.
    private static let maxLength = 4096
    private static let maxValues = 32
    private static let notSecret: Set = ["None", "True", "False", "null", "true", "false"]

    /// The longest value comes first, because one can contain another.
    private var values: [SecretValue] = []

    package init() {}

    /// - Parameter printed: Each value as a repr has it: a string, a number, or a container of strings.
    init(printed: [ArraySlice<UInt8>]) {
        for value in printed.prefix(Self.maxValues) {
            let strings = Self.strings(in: value)
            for string in strings.isEmpty ? [value] : strings { add(printed: String(decoding: string, as: UTF8.self)) }
        }
    }

    package var isEmpty: Bool { values.isEmpty }
    /// The approximate memory use in bytes.
    package var size: Int { values.reduce(0) { $0 + $1.bytes.count + 48 } }

    package mutating func add(_ other: SecretValues) {
        for value in other.values { insert(value) }
    }

    /// Replaces every occurrence of a secret with `Redaction.mark`.
    package func removed(from text: String) -> String {
        guard !values.isEmpty else { return text }
        var text = text
        var output = [UInt8]()
        text.withUTF8 { bytes in
            var position = 0
            while position < bytes.count {
                var end: Int?
                for value in values where end == nil { end = value.end(in: bytes, from: position) }
                if let end {
                    output += Redaction.mark.utf8
                    position = end
                } else {
                    output.append(bytes[position])
                    position += 1
                }
            }
        }
        return String(decoding: output, as: UTF8.self)
    }

    private mutating func add(printed: String) {
        let printed = printed.hasByteSuffix("...") ? String(printed.unicodeScalars.dropLast(3)) : printed
        guard !Self.notSecret.contains(printed) else { return }
        insert(Array(printed.utf8))

        // The output may have only the token of `Bearer TOKEN`.
        for scheme in ["Bearer ", "Basic ", "Token "] where printed.hasBytePrefix(scheme) {
            insert(Array(printed.utf8.dropFirst(scheme.utf8.count)))
        }

        // Celery's `saferepr` does not escape backslashes, so the value may have ended with one.
        let bytes = Array(printed.utf8)
        let end = bytes.indices.dropLast(2).first {
            bytes[$0...].starts(with: "\\'".utf8) && ",)]}".utf8.contains(bytes[$0 + 2])
        }
        if let end { insert(Array(bytes[...end])) }
    }

    private mutating func insert(_ printed: [UInt8]) {
        if printed.count >= Self.minLength { insert(SecretValue(Array(printed.prefix(Self.maxLength)))) }
    }

    private mutating func insert(_ value: SecretValue) {
        guard values.count < Self.maxValues, !values.contains(value) else { return }
        values.insert(value, at: values.firstIndex { $0.bytes.count < value.bytes.count } ?? values.endIndex)
    }

    /// The contents of the quoted strings, except the keys of dictionaries.
    private static func strings(in bytes: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var strings = [ArraySlice<UInt8>]()
        var rest = bytes
        while strings.count < maxValues, let opening = rest.firstIndex(where: "'\"".utf8.contains) {
            var end = opening + 1
            while end < bytes.endIndex, bytes[end] != bytes[opening] || RedactionScanner.isInnerQuote(end, in: bytes) {
                end += bytes[end] == UInt8(ascii: "\\") ? 2 : 1
            }
            end = min(end, bytes.endIndex)
            rest = bytes[end...].dropFirst()
            if rest.first != UInt8(ascii: ":") { strings.append(bytes[opening + 1..<end]) }
        }
        return strings
    }
}
