import CeleryProtocol
import OrderedCollections

extension TemplateExpression {
    func value(_ find: Template.Lookup) throws(TemplateError) -> CeleryValue {
        switch self {
        case .constant(let value): return value
        case .path(let path): return try find(path)
        case .list(let items): return .array(try items.map { item throws(TemplateError) in try item.value(find) })
        case .map(let keys, let values): return try Self.map(keys, values, find)
        case .index(let whole, let key): return try whole.value(find).element(try key.value(find))
        case .arithmetic: return try operand(find).value
        case .concatenation(let parts):
            var text = ""
            for part in parts { try ExpressionLimits.append(try part.value(find).interpolated, to: &text) }
            return .string(text)
        case .comparison(let operands, let operators): return .bool(try Self.holds(operands, operators, find))
        case .not(let one): return .bool(try !one.value(find).isTrue)
        case .and(let one, let other):
            let first = try one.value(find)
            return first.isTrue ? try other.value(find) : first
        case .or(let one, let other):
            let first = try one.value(find)
            return first.isTrue ? first : try other.value(find)
        case .choice(let one, let condition, let other):
            return try (condition.value(find).isTrue ? one : other).value(find)
        case .isDefined(let one): return .bool(try one.isDefined(find))
        case .isNone(let one): return .bool(try one.value(find).isNull)
        case .filter(let input, .default, let arguments): return try input.value(default: arguments, find)
        case .filter(let input, let filter, let arguments):
            return try filter.apply(to: try input.value(find), try Self.values(arguments, find))
        }
    }

    private static func values(_ arguments: [Self?], _ find: Template.Lookup) throws(TemplateError) -> [CeleryValue?] {
        try arguments.map { argument throws(TemplateError) in try argument?.value(find) }
    }

    private static func map(
        _ keys: [Self],
        _ values: [Self],
        _ find: Template.Lookup
    ) throws(TemplateError) -> CeleryValue {
        var map = CeleryMap()
        for (key, value) in zip(keys, values) {
            let key = try key.value(find)
            guard let name = key.text else {
                throw TemplateError("a map key must be a string, not \(key.pythonTypeName)")
            }
            map[name] = try value.value(find)
        }
        return .map(map)
    }

    private static func holds(
        _ operands: [Self],
        _ operators: [Comparison],
        _ find: Template.Lookup
    ) throws(TemplateError) -> Bool {
        var left = try operands[0].operand(find)
        for (comparison, next) in zip(operators, operands.dropFirst()) {
            let right = try next.operand(find)
            guard try comparison.holds(left.value(beside: right), right.value(beside: left)) else { return false }
            left = right
        }
        return true
    }

    private func value(default arguments: [Self?], _ find: Template.Lookup) throws(TemplateError) -> CeleryValue {
        if let value = try definedValue(find), !value.isNull {
            let replacesFalse = try arguments[1]?.value(find).isTrue ?? false
            if value.isTrue || !replacesFalse { return value }
        }
        return try arguments[0]?.value(find) ?? ""
    }

    private func isDefined(_ find: Template.Lookup) throws(TemplateError) -> Bool {
        guard let value = try definedValue(find) else { return false }
        // A key of null reads as null, but it is not defined.
        guard value.isNull, case .path(let path) = self, let container = path.container else { return true }
        return try !find(container).isNull
    }

    /// nil if it selects a key or an item that does not exist. A missing operand of a calculation is still an error.
    private func definedValue(_ find: Template.Lookup) throws(TemplateError) -> CeleryValue? {
        func defined(_ select: () throws(TemplateError) -> CeleryValue) throws(TemplateError) -> CeleryValue? {
            do { return try select() } catch {
                guard error.isUndefined else { throw error }
                return .none
            }
        }
        switch self {
        case .path(let path): return try defined { () throws(TemplateError) in try find(path) }
        case .index(let whole, let key):
            guard let whole = try whole.definedValue(find), !whole.isNull else { return .none }
            let key = try key.value(find)
            return try defined { () throws(TemplateError) in try whole.element(key) }
        case .filter(let input, let filter, let arguments) where filter.selectsAnItem:
            let (input, arguments) = (try input.value(find), try Self.values(arguments, find))
            return try defined { () throws(TemplateError) in try filter.apply(to: input, arguments) }
        default: return try value(find)
        }
    }

    /// A value, and for a calculated float also the decimal that the same calculation gives.
    ///
    /// `1 + 0.14` is 1.1400000000000001 as a float, but `price * (1 + 0.14)` must use 1.14 if the price is a decimal.
    private struct Operand {
        var value: CeleryValue
        var exact: CeleryValue?

        func value(beside other: Operand) -> CeleryValue { other.value.isDecimal ? exact ?? value : value }
    }

    private func operand(_ find: Template.Lookup) throws(TemplateError) -> Operand {
        guard case .arithmetic(let one, let operation, let other) = self else { return Operand(value: try value(find)) }
        let left = try one.operand(find)
        let right = try other.operand(find)
        var result = Operand(value: try operation.apply(left.value(beside: right), right.value(beside: left)))
        if case .double = result.value, let first = left.exact ?? ExactNumber(left.value)?.decimal {
            result.exact = try? operation.apply(first, right.exact ?? right.value)
        }
        return result
    }
}
