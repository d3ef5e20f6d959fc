import CeleryProtocol
import OrderedCollections

/// A condition in language 1. It is evaluated as it always was, so that running processes take the same branches.
///
/// The only difference is that values that could not be ordered, such as decimals and dates, no longer fail the step.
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
        case .not(let operand): operand.paths
        case .both(let left, let right), .either(let left, let right), .compare(let left, _, let right):
            left.paths + right.paths
        }
    }

    package func isTrue(_ lookup: Template.Lookup) throws(TemplateError) -> Bool {
        try value(lookup).isLegacyTrue
    }

    private func value(_ lookup: Template.Lookup) throws(TemplateError) -> CeleryValue {
        switch self {
        case .value(let template): try template.value(lookup)
        case .not(let operand): .bool(try !operand.isTrue(lookup))
        case .both(let left, let right): .bool(try left.isTrue(lookup) ? try right.isTrue(lookup) : false)
        case .either(let left, let right): .bool(try left.isTrue(lookup) ? true : try right.isTrue(lookup))
        case .compare(let left, let comparison, let right):
            .bool(try Self.holds(try left.value(lookup), comparison, try right.value(lookup)))
        }
    }

    private static func holds(
        _ left: CeleryValue,
        _ comparison: Comparison,
        _ right: CeleryValue
    ) throws(TemplateError) -> Bool {
        switch comparison {
        case .equal: left.isSame(as: right)
        case .unequal: !left.isSame(as: right)
        case .less: try isLess(left, right)
        case .more: try isLess(right, left)
        case .atMost: try !isLess(right, left)
        case .atLeast: try !isLess(left, right)
        case .isIn: try contains(right, left)
        }
    }

    private static func isLess(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> Bool {
        if case .int(let left) = left, case .int(let right) = right { return left < right }
        if let left = left.doubleValue, let right = right.doubleValue { return left < right }
        return try left.order(right) == .ascending
    }

    private static func contains(_ container: CeleryValue, _ part: CeleryValue) throws(TemplateError) -> Bool {
        switch (container, part) {
        case (.array(let items), _): return items.contains { $0.isSame(as: part) }
        case (.map(let map), .string(let key)): return map[key] != nil
        case (.string(let text), .string(let part)): return part.isEmpty || text.contains(part)
        case (.null, _): return false
        default:
            throw TemplateError(
                "'in' needs a list, a map or a string on its right, not \(container.pythonTypeName)"
            )
        }
    }
}

extension CeleryValue {
    /// The truth of a value in language 1: null, false, 0 and empty values are false. Every decimal is true.
    fileprivate var isLegacyTrue: Bool {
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

    /// Equality in language 1, where 1 equals 1.0, and values of other different types are never equal.
    fileprivate func isSame(as other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.int, .double), (.double, .int): doubleValue == other.doubleValue
        case (.array(let left), .array(let right)):
            left.count == right.count && zip(left, right).allSatisfy { $0.isSame(as: $1) }
        case (.map(let left), .map(let right)):
            left.count == right.count && left.allSatisfy { key, value in right[key].map(value.isSame) ?? false }
        default: self == other
        }
    }
}
