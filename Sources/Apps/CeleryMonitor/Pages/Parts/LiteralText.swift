import CeleryProtocol
import ChardMonitorModel
import Foundation

/// The structure of a Python repr or a JSON text, for display.
///
/// `PythonReprReader` rejects anything ambiguous, because its result is sent as a task again. This reader accepts
/// truncated text and values without a literal form, such as `datetime.date(2026, 1, 2)`.
indirect enum LiteralText: Sendable {
    case string(String)
    /// A number, a constant or any other expression, as it was written.
    case word(String)
    case list([LiteralText])
    case map([(key: String, value: LiteralText)])

    private static let maxDepth = 12
    private static let maxBytes = 65_536

    /// Text that has no such structure becomes one word.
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

    private struct Reader {
        let bytes: [UInt8]
        var place = 0

        var next: Unicode.Scalar? { place < bytes.count ? Unicode.Scalar(bytes[place]) : nil }

        mutating func skipSpaces() {
            while next == " " || next == "\n" || next == "\t" || next == "\r" { place += 1 }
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

        private mutating func take(_ scalar: Unicode.Scalar) -> Bool {
            skipSpaces()
            guard next == scalar else { return false }
            place += 1
            return true
        }

        /// Braces without any key are a set, which is shown as a list.
        private mutating func container(until end: Unicode.Scalar, depth: Int) -> LiteralText {
            place += 1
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

        /// Celery's `saferepr` escapes only the single quote, so other escapes are decoded only in JSON strings.
        private mutating func string() -> String {
            let start = place
            let quote = bytes[place]
            var content: [UInt8] = []
            place += 1
            while place < bytes.count, bytes[place] != quote {
                if next == "\\", place + 1 < bytes.count {
                    if bytes[place + 1] != quote { content.append(bytes[place]) }
                    place += 1
                }
                content.append(bytes[place])
                place += 1
            }
            guard place < bytes.count else { return String(decoding: content, as: UTF8.self) }
            place += 1
            if quote == UInt8(ascii: "\""), content.contains(UInt8(ascii: "\\")),
                let decoded = try? JSONDecoder().decode(String.self, from: Data(bytes[start..<place]))
            {
                return decoded
            }
            return String(decoding: content, as: UTF8.self)
        }

        /// Reads up to the next separator that is outside of brackets and quotes.
        private mutating func word(isKey: Bool) -> String {
            let start = place
            var open = 0
            scan: while let scalar = next {
                switch scalar {
                case "'", "\"":
                    _ = string()
                    continue
                case "(", "[", "{", "<": open += 1
                case ")", "]", "}", ",":
                    if open == 0 { break scan }
                    if scalar != "," { open -= 1 }
                case ">": open = max(0, open - 1)
                case ":" where isKey && open == 0: break scan
                default: break
                }
                place += 1
            }
            return String(decoding: bytes[start..<place], as: UTF8.self)
        }
    }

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

    private func append(to text: inout String, bytes limit: Int) {
        switch self {
        case .string(let string):
            let shown = String(string.unicodeScalars.prefix(limit))
            text += Self.needsQuotes(shown) ? "\"\(shown)\"" : shown
        case .word(let word): text += String(word.unicodeScalars.prefix(limit))
        case .list(let items):
            text += "["
            for (place, item) in items.enumerated() {
                guard text.utf8.count <= limit else {
                    text += "…"
                    return
                }
                if place > 0 { text += ", " }
                item.append(to: &text, bytes: limit)
            }
            text += "]"
        case .map(let pairs):
            text += "{"
            for (place, pair) in pairs.enumerated() {
                guard text.utf8.count <= limit else {
                    text += "…"
                    return
                }
                text += (place > 0 ? ", " : "") + (pair.key.isEmpty ? "" : "\(Format.short(pair.key, 60)): ")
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
