import CeleryProtocol
import OrderedCollections

/// A value of a definition, in whose texts `{{path}}` stands for something that is known once the process runs.
package indirect enum Template: Sendable, Hashable {
    case constant(CeleryValue)
    /// A text that is nothing but a path: its value keeps its type.
    case path(TemplatePath)
    case text([Piece])
    case list([Template])
    case map([String], [Template])

    package enum Piece: Sendable, Hashable {
        case text(String)
        case path(TemplatePath)
    }

    package init(_ value: CeleryValue) throws(TemplateError) {
        switch value {
        case .string(let text): self = try Self.read(text)
        case .array(let items):
            var templates: [Template] = []
            for item in items { templates.append(try Template(item)) }
            self = templates.allSatisfy(\.isConstant) ? .constant(value) : .list(templates)
        case .map(let map):
            var templates: [Template] = []
            for item in map.values { templates.append(try Template(item)) }
            self = templates.allSatisfy(\.isConstant) ? .constant(value) : .map(Array(map.keys), templates)
        default: self = .constant(value)
        }
    }

    var isConstant: Bool { if case .constant = self { true } else { false } }

    private static func read(_ text: String) throws(TemplateError) -> Template {
        var pieces: [Piece] = []
        var rest = text[...]
        while let start = rest.firstRange(of: "{{") {
            guard let end = rest[start.upperBound...].firstRange(of: "}}") else {
                throw TemplateError("\"\(text.prefix(80))\" has {{ without }}")
            }
            if start.lowerBound > rest.startIndex { pieces.append(.text(String(rest[..<start.lowerBound]))) }
            pieces.append(.path(try TemplatePath(rest[start.upperBound..<end.lowerBound].trimmed)))
            rest = rest[end.upperBound...]
        }
        if pieces.isEmpty { return .constant(.string(text)) }
        if !rest.isEmpty { pieces.append(.text(String(rest))) }
        if pieces.count == 1, case .path(let path) = pieces[0] { return .path(path) }
        return .text(pieces)
    }

    /// All that it asks for.
    package var paths: [TemplatePath] {
        switch self {
        case .constant: []
        case .path(let path): [path]
        case .text(let pieces): pieces.compactMap { if case .path(let path) = $0 { path } else { nil } }
        case .list(let items), .map(_, let items): items.flatMap(\.paths)
        }
    }

    /// Its value now.
    ///
    /// - Parameter find: The value of a path.
    package func value(_ find: (TemplatePath) throws(TemplateError) -> CeleryValue) throws(TemplateError) -> CeleryValue
    {
        switch self {
        case .constant(let value): return value
        case .path(let path): return try find(path)
        case .text(let pieces):
            var text = ""
            for piece in pieces {
                switch piece {
                case .text(let part): text += part
                case .path(let path): text += Self.text(try find(path))
                }
            }
            return .string(text)
        case .list(let items):
            var values: [CeleryValue] = []
            values.reserveCapacity(items.count)
            for item in items { values.append(try item.value(find)) }
            return .array(values)
        case .map(let keys, let items):
            var map = CeleryMap()
            for (key, item) in zip(keys, items) { map[key] = try item.value(find) }
            return .map(map)
        }
    }

    /// Within a longer text: texts as they are, nothing for null, the rest as JSON.
    private static func text(_ value: CeleryValue) -> String {
        switch value {
        case .null: ""
        case .string(let text), .datetime(let text), .date(let text), .time(let text), .decimal(let text),
            .uuid(let text):
            text
        default: String(decoding: JSONWriter.bytes(value), as: UTF8.self)
        }
    }
}

extension CeleryValue {
    /// What lies below it under those keys; nothing lies below null but null.
    ///
    /// - Parameter path: For the error.
    func value(at keys: some Sequence<String>, of path: TemplatePath) throws(TemplateError) -> CeleryValue {
        var value = self
        for key in keys {
            switch value {
            case .null: return .null
            case .map(let map):
                guard let next = map[key] else {
                    let known =
                        map.isEmpty ? "nothing is there" : "there are \(map.keys.prefix(20).joined(separator: ", "))"
                    throw TemplateError("\(path): there is no \(key); \(known)")
                }
                value = next
            case .array(let items):
                guard let index = Int(key), items.indices.contains(index) else {
                    throw TemplateError("\(path): the list has \(items.count) items, and no \(key); the first is 0")
                }
                value = items[index]
            default: throw TemplateError("\(path): there is no \(key) in a value of type \(value.pythonTypeName)")
            }
        }
        return value
    }
}
