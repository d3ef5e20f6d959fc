import CeleryProtocol
import OrderedCollections

extension TemplateExpression {
    /// Evaluates the expression, with `lookup` for its references.
    func value(_ lookup: Template.Lookup) throws(TemplateError) -> CeleryValue {
        switch self {
        case .constant(let value): return value
        case .path(let path): return try lookup(path)
        case .list(let items): return .array(try items.map { item throws(TemplateError) in try item.value(lookup) })
        case .map(let keys, let values): return try Self.map(keys: keys, values: values, using: lookup)
        case .index(let container, let key): return try container.value(lookup).element(try key.value(lookup))
        case .arithmetic: return try operand(lookup).value
        case .concatenation(let parts):
            var text = ""
            for part in parts { try ExpressionLimits.append(try part.value(lookup).interpolated, to: &text) }
            return .string(text)
        case .comparison(let operands, let operators):
            return .bool(try Self.holds(operators, between: operands, using: lookup))
        case .not(let operand): return .bool(try !operand.value(lookup).isTrue)
        case .and(let left, let right):
            let first = try left.value(lookup)
            return first.isTrue ? try right.value(lookup) : first
        case .or(let left, let right):
            let first = try left.value(lookup)
            return first.isTrue ? first : try right.value(lookup)
        case .choice(let ifTrue, let condition, let ifFalse):
            return try (condition.value(lookup).isTrue ? ifTrue : ifFalse).value(lookup)
        case .isDefined(let operand): return .bool(try operand.isDefined(lookup))
        case .isNone(let operand): return .bool(try operand.value(lookup).isNull)
        case .filter(let input, .default, let arguments): return try input.value(default: arguments, using: lookup)
        case .filter(let input, let filter, let arguments):
            return try filter.apply(to: try input.value(lookup), try Self.values(of: arguments, using: lookup))
        }
    }

    private static func values(
        of arguments: [Self?],
        using lookup: Template.Lookup
    ) throws(TemplateError) -> [CeleryValue?] {
        try arguments.map { argument throws(TemplateError) in try argument?.value(lookup) }
    }

    private static func map(
        keys: [Self],
        values: [Self],
        using lookup: Template.Lookup
    ) throws(TemplateError) -> CeleryValue {
        var map = CeleryMap()
        for (key, value) in zip(keys, values) {
            let key = try key.value(lookup)
            guard let name = key.text else {
                throw TemplateError("a map key must be a string, not \(key.pythonTypeName)")
            }
            map[name] = try value.value(lookup)
        }
        return .map(map)
    }

    /// Whether every comparison of a chain such as `a < b <= c` holds. It stops at the first that does not.
    private static func holds(
        _ operators: [Comparison],
        between operands: [Self],
        using lookup: Template.Lookup
    ) throws(TemplateError) -> Bool {
        var left = try operands[0].operand(lookup)
        for (comparison, next) in zip(operators, operands.dropFirst()) {
            let right = try next.operand(lookup)
            let holds = try comparison.holds(left.value(combinedWith: right), right.value(combinedWith: left))
            guard holds else { return false }
            left = right
        }
        return true
    }

    /// Applies the filter `default` to this expression. Its arguments are the fallback, and whether that replaces false
    /// values too.
    private func value(default arguments: [Self?], using lookup: Template.Lookup) throws(TemplateError) -> CeleryValue {
        if let value = try definedValue(lookup), !value.isNull {
            let replacesFalse = try arguments[1]?.value(lookup).isTrue ?? false
            if value.isTrue || !replacesFalse { return value }
        }
        return try arguments[0]?.value(lookup) ?? ""
    }

    private func isDefined(_ lookup: Template.Lookup) throws(TemplateError) -> Bool {
        guard let value = try definedValue(lookup) else { return false }
        // A key of null reads as null, but it is not defined.
        guard value.isNull, case .path(let path) = self, let container = path.container else { return true }
        return try !lookup(container).isNull
    }

    /// The value, or nil if the expression selects a key or an item that does not exist. A missing operand of a
    /// calculation is still an error.
    private func definedValue(_ lookup: Template.Lookup) throws(TemplateError) -> CeleryValue? {
        func ifDefined(_ select: () throws(TemplateError) -> CeleryValue) throws(TemplateError) -> CeleryValue? {
            do {
                return try select()
            } catch {
                guard error.isUndefined else { throw error }
                return .none
            }
        }

        switch self {
        case .path(let path): return try ifDefined { () throws(TemplateError) in try lookup(path) }
        case .index(let container, let key):
            guard let container = try container.definedValue(lookup), !container.isNull else { return .none }
            let key = try key.value(lookup)
            return try ifDefined { () throws(TemplateError) in try container.element(key) }
        case .filter(let input, let filter, let arguments) where filter.selectsAnItem:
            let input = try input.value(lookup)
            let arguments = try Self.values(of: arguments, using: lookup)
            return try ifDefined { () throws(TemplateError) in try filter.apply(to: input, arguments) }
        default: return try value(lookup)
        }
    }

    /// A value, and for a calculated float also the decimal that the same calculation gives.
    ///
    /// `1 + 0.14` is 1.1400000000000001 as a float, but `price * (1 + 0.14)` must use 1.14 if the price is a decimal.
    private struct Operand {
        var value: CeleryValue
        var exact: CeleryValue?

        /// The value to calculate with if the other operand is `other`.
        func value(combinedWith other: Operand) -> CeleryValue { other.value.isDecimal ? exact ?? value : value }
    }

    private func operand(_ lookup: Template.Lookup) throws(TemplateError) -> Operand {
        guard case .arithmetic(let leftExpression, let operation, let rightExpression) = self else {
            return Operand(value: try value(lookup))
        }
        let left = try leftExpression.operand(lookup)
        let right = try rightExpression.operand(lookup)
        let calculated = try operation.apply(left.value(combinedWith: right), right.value(combinedWith: left))
        var result = Operand(value: calculated)

        if case .double = result.value, let first = left.exact ?? ExactNumber(left.value)?.decimal {
            result.exact = try? operation.apply(first, right.exact ?? right.value)
        }
        return result
    }
}
