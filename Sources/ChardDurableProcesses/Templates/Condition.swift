import CeleryProtocol
import OrderedCollections

/// What a step's `when` says, as in `{{input.amount}} > 1000 and {{check.result}} in ['a', 'b']`.
///
/// A value by itself counts as in Python: null, false, 0 and what is empty are false.
package indirect enum Condition: Sendable, Hashable {
    case value(Template)
    case not(Condition)
    case both(Condition, Condition)
    case either(Condition, Condition)
    case compare(Condition, Comparison, Condition)

    package enum Comparison: String, Sendable, Hashable, CaseIterable {
        case equal = "=="
        case unequal = "!="
        case atMost = "<="
        case atLeast = ">="
        case less = "<"
        case more = ">"
        case isIn = "in"
    }

    /// All that it asks for.
    package var paths: [TemplatePath] {
        switch self {
        case .value(let template): template.paths
        case .not(let one): one.paths
        case .both(let one, let other), .either(let one, let other), .compare(let one, _, let other):
            one.paths + other.paths
        }
    }

    package func isTrue(_ find: (TemplatePath) throws(TemplateError) -> CeleryValue) throws(TemplateError) -> Bool {
        try value(find).isTrue
    }

    private func value(_ find: (TemplatePath) throws(TemplateError) -> CeleryValue) throws(TemplateError) -> CeleryValue
    {
        switch self {
        case .value(let template): try template.value(find)
        case .not(let one): .bool(try !one.isTrue(find))
        case .both(let one, let other): .bool(try one.isTrue(find) ? try other.isTrue(find) : false)
        case .either(let one, let other): .bool(try one.isTrue(find) ? true : try other.isTrue(find))
        case .compare(let one, let comparison, let other):
            .bool(try Self.holds(try one.value(find), comparison, try other.value(find)))
        }
    }

    private static func holds(
        _ one: CeleryValue,
        _ comparison: Comparison,
        _ other: CeleryValue
    ) throws(TemplateError) -> Bool {
        switch comparison {
        case .equal: one.isSame(as: other)
        case .unequal: !one.isSame(as: other)
        case .less: try isLess(one, other, comparison)
        case .more: try isLess(other, one, comparison)
        case .atMost: try !isLess(other, one, comparison)
        case .atLeast: try !isLess(one, other, comparison)
        case .isIn: try contains(other, one)
        }
    }

    private static func isLess(
        _ one: CeleryValue,
        _ other: CeleryValue,
        _ comparison: Comparison
    ) throws(TemplateError) -> Bool {
        if case .int(let one) = one, case .int(let other) = other { return one < other }
        if let one = one.doubleValue, let other = other.doubleValue { return one < other }
        if case .string(let one) = one, case .string(let other) = other { return one < other }
        throw TemplateError(
            "\(comparison.rawValue) can't compare values of types \(one.pythonTypeName) and \(other.pythonTypeName)"
        )
    }

    private static func contains(_ whole: CeleryValue, _ part: CeleryValue) throws(TemplateError) -> Bool {
        switch (whole, part) {
        case (.array(let items), _): return items.contains { $0.isSame(as: part) }
        case (.map(let map), .string(let key)): return map[key] != nil
        case (.string(let text), .string(let part)): return part.isEmpty || text.contains(part)
        case (.null, _): return false
        default:
            throw TemplateError(
                "in needs a list, a map or a text on its right, not a value of type \(whole.pythonTypeName)"
            )
        }
    }
}

extension CeleryValue {
    /// Python's `bool(value)`.
    var isTrue: Bool {
        switch self {
        case .null: false
        case .bool(let value): value
        case .int(let value): value != 0
        case .double(let value): value != 0
        case .string(let text): !text.isEmpty
        case .array(let items): !items.isEmpty
        case .map(let map): !map.isEmpty
        case .bytes(let bytes): !bytes.isEmpty
        default: true
        }
    }

    /// Python's `==`: 1 is 1.0.
    func isSame(as other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.int, .double), (.double, .int): doubleValue == other.doubleValue
        case (.array(let one), .array(let other)):
            one.count == other.count && zip(one, other).allSatisfy { $0.isSame(as: $1) }
        case (.map(let one), .map(let other)):
            one.count == other.count && one.allSatisfy { key, value in other[key].map(value.isSame) ?? false }
        default: self == other
        }
    }
}
