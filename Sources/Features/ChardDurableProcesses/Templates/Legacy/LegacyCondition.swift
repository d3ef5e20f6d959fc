import CeleryProtocol
import OrderedCollections

/// A condition in language 1. It evaluates as released, so that running processes take the same branches.
///
/// The only change: values that could not be ordered, such as decimals and dates, no longer fail the step.
package indirect enum LegacyCondition: Sendable, Hashable {
    case value(Template)
    case not(LegacyCondition)
    case both(LegacyCondition, LegacyCondition)
    case either(LegacyCondition, LegacyCondition)
    case compare(LegacyCondition, Comparison, LegacyCondition)

    package enum Comparison: String, Sendable, Hashable, CaseIterable {
        case equal = "=="
        case unequal = "!="
        case atMost = "<="
        case atLeast = ">="
        case less = "<"
        case more = ">"
        case isIn = "in"
    }

    package var paths: [TemplatePath] {
        switch self {
        case .value(let template): template.paths
        case .not(let one): one.paths
        case .both(let one, let other), .either(let one, let other), .compare(let one, _, let other):
            one.paths + other.paths
        }
    }

    package func isTrue(_ find: (TemplatePath) throws(TemplateError) -> CeleryValue) throws(TemplateError) -> Bool {
        try value(find).wasTrue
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
        case .less: try isLess(one, other)
        case .more: try isLess(other, one)
        case .atMost: try !isLess(other, one)
        case .atLeast: try !isLess(one, other)
        case .isIn: try contains(other, one)
        }
    }

    private static func isLess(_ one: CeleryValue, _ other: CeleryValue) throws(TemplateError) -> Bool {
        if case .int(let one) = one, case .int(let other) = other { return one < other }
        if let one = one.doubleValue, let other = other.doubleValue { return one < other }
        return try one.order(other) == .ascending
    }

    private static func contains(_ whole: CeleryValue, _ part: CeleryValue) throws(TemplateError) -> Bool {
        switch (whole, part) {
        case (.array(let items), _): return items.contains { $0.isSame(as: part) }
        case (.map(let map), .string(let key)): return map[key] != nil
        case (.string(let text), .string(let part)): return part.isEmpty || text.contains(part)
        case (.null, _): return false
        default:
            throw TemplateError(
                "'in' needs a list, a map or a string on its right, not \(whole.pythonTypeName)"
            )
        }
    }
}

extension CeleryValue {
    /// Null, false, 0 and empty values are false. Every decimal is true.
    fileprivate var wasTrue: Bool {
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

    /// 1 equals 1.0. Values of other types never equal each other.
    fileprivate func isSame(as other: CeleryValue) -> Bool {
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
