import CeleryProtocol
import OrderedCollections

/// A value in a definition. Its strings can contain `{{…}}` expressions, which are evaluated when the process runs.
package indirect enum Template: Sendable, Hashable {
    case constant(CeleryValue)
    /// A string that consists of one path. The value keeps its type.
    case path(TemplatePath)
    /// Any other string with expressions.
    case expression(TemplateExpression)
    /// A string with paths in language 1.
    case text([Piece])
    case list([Template])
    /// A map, as its keys and their values.
    case map([String], [Template])

    /// Returns the value of a path.
    package typealias Lookup = (TemplatePath) throws(TemplateError) -> CeleryValue

    package init(_ value: CeleryValue) throws(TemplateError) { try self.init(value, parse: Self.parse) }

    /// Builds a template from a value, with `parse` for each of its strings.
    init(_ value: CeleryValue, parse: (String) throws(TemplateError) -> Template) throws(TemplateError) {
        var items: [Template] = []
        switch value {
        case .string(let text): self = try parse(text)
        case .array(let values):
            for value in values { items.append(try Template(value, parse: parse)) }
            self.init(items: items)
        case .map(let map):
            for value in map.values { items.append(try Template(value, parse: parse)) }
            self.init(keys: Array(map.keys), items: items)
        default: self = .constant(value)
        }
    }

    /// A list, which is a constant if all of its items are.
    init(items: [Template]) {
        let values = items.compactMap(\.constant)
        self = values.count == items.count ? .constant(.array(values)) : .list(items)
    }

    /// A map, which is a constant if all of its values are.
    init(keys: [String], items: [Template]) {
        let values = items.compactMap(\.constant)
        if values.count == items.count {
            self = .constant(.map(CeleryMap(zip(keys, values)) { _, last in last }))
        } else {
            self = .map(keys, items)
        }
    }

    private var constant: CeleryValue? { if case .constant(let value) = self { value } else { nil } }

    /// The template's value, if that is the same in every process.
    var fixedValue: CeleryValue? {
        guard paths.isEmpty else { return .none }
        return try? value { _ in .null }
    }

    private static func parse(_ text: String) throws(TemplateError) -> Template {
        guard text.utf8.contains(UInt8(ascii: "{")) else { return .constant(.string(text)) }
        var parser = ExpressionParser(text)
        switch try parser.template().checked() {
        case .constant(let value): return .constant(value)
        case .path(let path): return .path(path)
        case let expression: return .expression(expression)
        }
    }

    /// All references in the template.
    package var paths: [TemplatePath] {
        switch self {
        case .constant: []
        case .path(let path): [path]
        case .expression(let expression): expression.paths
        case .text(let pieces): pieces.compactMap { if case .path(let path) = $0 { path } else { nil } }
        case .list(let items), .map(_, let items): items.flatMap(\.paths)
        }
    }

    /// Evaluates the template. A value that is only passed on is neither copied nor checked against the size limits.
    package func value(_ lookup: Lookup) throws(TemplateError) -> CeleryValue {
        switch self {
        case .constant(let value): return value
        case .path(let path): return try lookup(path)
        case .expression(let expression): return try expression.value(lookup)
        case .text(let pieces): return .string(try Self.text(pieces, lookup))
        case .list(let items):
            var values: [CeleryValue] = []
            values.reserveCapacity(items.count)
            for item in items { values.append(try item.value(lookup)) }
            return .array(values)
        case .map(let keys, let items):
            var map = CeleryMap()
            for (key, item) in zip(keys, items) { map[key] = try item.value(lookup) }
            return .map(map)
        }
    }
}
