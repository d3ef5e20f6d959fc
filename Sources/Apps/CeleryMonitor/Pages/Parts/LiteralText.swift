import CeleryProtocol
import ChardMonitorModel
import Foundation

/// The structure of a Python repr or a JSON text, for display.
///
/// Unlike `PythonReprReader`, it accepts truncated text and values without a literal form, such as
/// `datetime.date(2026, 1, 2)`.
indirect enum LiteralText: Sendable {
    case string(String)
    /// A number, a constant or any other expression, as it was written.
    case word(String)
    case list([LiteralText])
    case map([(key: String, value: LiteralText)])

    private static let maxDepth = 12
    private static let maxBytes = 65_536

    /// Parses a repr or JSON. Text that has no such structure becomes one word.
    init(parsing text: String) {
        var reader = Reader(bytes: Array(text.utf8.prefix(Self.maxBytes)))
        let value = reader.value(depth: 0)
        reader.skipSpaces()
        self = reader.next == nil ? value : .word(text)
    }

    init(_ value: CeleryValue, depth: Int = 0) {
        switch value {
        case .string(let text): self = .string(text)
        case .array where depth >= Self.maxDepth, .map where depth >= Self.maxDepth: self = .word("…")
        case .array(let items): self = .list(items.map { Self($0, depth: depth + 1) })
        case .map(let map): self = .map(map.map { ($0.key, Self($0.value, depth: depth + 1)) })
        case .datetime(let text), .date(let text), .time(let text), .decimal(let text), .uuid(let text):
            self = .word(text)
        case .null: self = .word("null")
        case .bool(let flag): self = .word("\(flag)")
        default: self = .word(PythonRepr.repr(value))
        }
    }

    /// A recursive-descent parser that never fails: at the end of the text, it closes whatever is open.
    private struct Reader {
        let bytes: [UInt8]
        var position = 0

        var next: Unicode.Scalar? { position < bytes.count ? Unicode.Scalar(bytes[position]) : nil }

        mutating func skipSpaces() {
            while next == " " || next == "\n" || next == "\t" || next == "\r" { position += 1 }
        }

        mutating func value(depth: Int, isKey: Bool = false) -> LiteralText {
            skipSpaces()
            switch next {
            case "'", "\"": return .string(string())
            case "(" where depth < maxDepth: return container(until: ")", depth: depth)
            case "[" where depth < maxDepth: return container(until: "]", depth: depth)
            case "{" where depth < maxDepth: return container(until: "}", depth: depth)
            default: return .word(word(isKey: isKey))
            }
        }

        /// Skips spaces, and consumes `scalar` if it comes next.
        private mutating func take(_ scalar: Unicode.Scalar) -> Bool {
            skipSpaces()
            guard next == scalar else { return false }
            position += 1
            return true
        }

        /// Reads a tuple, a list or a dictionary. Braces without any key are a set, which is shown as a list.
        private mutating func container(until end: Unicode.Scalar, depth: Int) -> LiteralText {
            position += 1
            var items: [(key: String?, value: LiteralText)] = []
            while !take(end), next != nil {
                let first = value(depth: depth + 1, isKey: end == "}")
                if end == "}", take(":") {
                    items.append((first.key, value(depth: depth + 1)))
                } else {
                    items.append((nil, first))
                }
                if take(",") { continue }
                _ = take(end)
                break
            }

            let isMap = end == "}" && (items.isEmpty || items[0].key != nil)
            return isMap ? .map(items.map { ($0.key ?? "", $0.value) }) : .list(items.map(\.value))
        }

        /// Reads a quoted string. Celery's `saferepr` escapes only the single quote, so other escapes are decoded only
        /// in JSON strings.
        private mutating func string() -> String {
            let start = position
            let quote = bytes[position]
            var content: [UInt8] = []
            position += 1
            while position < bytes.count, bytes[position] != quote {
                if next == "\\", position + 1 < bytes.count {
                    if bytes[position + 1] != quote { content.append(bytes[position]) }
                    position += 1
                }
                content.append(bytes[position])
                position += 1
            }

            guard position < bytes.count else { return String(decoding: content, as: UTF8.self) }
            position += 1
            if quote == UInt8(ascii: "\""), content.contains(UInt8(ascii: "\\")),
                let decoded = try? JSONDecoder().decode(String.self, from: Data(bytes[start..<position]))
            {
                return decoded
            }
            return String(decoding: content, as: UTF8.self)
        }

        /// Reads up to the next separator that is outside of brackets and quotes.
        private mutating func word(isKey: Bool) -> String {
            let start = position
            var depth = 0
            scan: while let scalar = next {
                switch scalar {
                case "'", "\"":
                    _ = string()
                    continue
                case "(", "[", "{", "<": depth += 1
                case ")", "]", "}", ",":
                    if depth == 0 { break scan }
                    if scalar != "," { depth -= 1 }
                case ">": depth = max(0, depth - 1)
                case ":" where isKey && depth == 0: break scan
                default: break
                }
                position += 1
            }
            return String(decoding: bytes[start..<position], as: UTF8.self)
        }
    }

    /// The value as the key of a dictionary.
    private var key: String {
        if case .string(let text) = self { return text }
        return inline(limit: 100)
    }

    /// The value on one line, such as `[1, {sku: A-1}]`, with at most `limit` characters.
    func inline(limit: Int) -> String {
        var text = ""
        append(to: &text, bytes: limit * 4)
        return Format.short(text, limit)
    }

    /// Appends the value, but stops soon after `text` has `limit` bytes, so that a large value costs little.
    private func append(to text: inout String, bytes limit: Int) {
        switch self {
        case .string(let string):
            let shown = String(string.unicodeScalars.prefix(limit))
            text += Self.needsQuotes(shown) ? "\"\(shown)\"" : shown
        case .word(let word): text += String(word.unicodeScalars.prefix(limit))
        case .list(let items):
            text += "["
            for (index, item) in items.enumerated() {
                guard text.utf8.count <= limit else {
                    text += "…"
                    return
                }
                if index > 0 { text += ", " }
                item.append(to: &text, bytes: limit)
            }
            text += "]"
        case .map(let pairs):
            text += "{"
            for (index, pair) in pairs.enumerated() {
                guard text.utf8.count <= limit else {
                    text += "…"
                    return
                }
                if index > 0 { text += ", " }
                if !pair.key.isEmpty { text += "\(Format.short(pair.key, 60)): " }
                pair.value.append(to: &text, bytes: limit)
            }
            text += "}"
        }
    }

    /// Without quotes, these strings would be invisible or look like a value of another type.
    private static func needsQuotes(_ text: String) -> Bool {
        text.isEmpty || text.first == " " || text.last == " " || Double(text) != nil
            || ["None", "True", "False", "null", "true", "false"].contains(text)
    }
}
