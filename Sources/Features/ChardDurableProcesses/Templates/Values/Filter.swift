import CeleryProtocol
import OrderedCollections

/// A function that is applied with `|`.
package enum Filter: String, Sendable, Hashable, CaseIterable {
    case `default`, length, sum, min, max, abs, round, int, float, decimal, string, lower, upper, trim, join
    case first, last, map, list
    /// Python's functions `str` and `repr`. The Python builder writes them for an f-string.
    case str, repr

    /// The filter's parameters, with Jinja's names and in Jinja's order.
    var parameters: [String] {
        switch self {
        case .default: ["default_value", "boolean"]
        case .sum: ["attribute", "start"]
        case .round: ["precision", "method"]
        case .int, .float, .decimal: ["default"]
        case .join: ["d", "attribute"]
        case .map: ["attribute", "default"]
        case .length, .min, .max, .abs, .string, .lower, .upper, .trim, .first, .last, .list, .str, .repr: []
        }
    }

    /// Whether the filter returns one item, so that its result is undefined for an empty list.
    var selectsAnItem: Bool { [.first, .last, .min, .max].contains(self) }

    /// Applies the filter. `arguments` has one element for each parameter, which is nil if it was not given.
    func apply(to input: CeleryValue, _ arguments: [CeleryValue?]) throws(TemplateError) -> CeleryValue {
        switch self {
        // The evaluator applies `default`, because its input can be undefined.
        case .default: input
        case .length:
            if let count = input.mapValue?.count ?? input.text?.unicodeScalars.count {
                .int(count)
            } else {
                .int(try items(of: input).count)
            }
        case .list: .array(try items(of: input))
        case .first, .last, .min, .max: try select(from: try items(of: input))
        case .map: .array(try items(of: input, attribute: arguments[0], fallback: arguments[1]))
        case .sum: try Self.sum(try items(of: input, attribute: arguments[0]), start: arguments[1] ?? 0)
        case .join: try Self.join(try items(of: input, attribute: arguments[1]), separator: arguments[0] ?? "")
        case .abs: try absolute(input)
        case .round: try round(input, precision: arguments[0] ?? 0, method: arguments[1] ?? "common")
        case .int, .float, .decimal: try convert(input, fallback: arguments[0])
        case .string: try Self.join([input], separator: "")
        case .str: try Self.join([.string(PythonRepr.str(input))], separator: "")
        case .repr: try Self.join([.string(PythonRepr.full(input))], separator: "")
        case .lower: .string(input.interpolated.lowercased())
        case .upper: .string(input.interpolated.uppercased())
        case .trim: .string(String(input.interpolated.trimmed))
        }
    }

    /// The error for an input of the wrong type.
    func mismatch(_ input: CeleryValue, expected: String) -> TemplateError {
        let hint = input.isNull ? "; replace null with '| default(…)'" : ""
        return TemplateError("the filter '\(rawValue)' needs \(expected), not \(input.pythonTypeName)\(hint)")
    }

    /// The items of a list or the keys of a map. Of a string, `first` and `last` get the character that they select.
    private func items(of input: CeleryValue) throws(TemplateError) -> [CeleryValue] {
        switch input {
        case .array(let items): return items
        case .map(let map): return map.keys.map(CeleryValue.string)
        case .string(let text) where self == .first || self == .last:
            let scalar = self == .first ? text.unicodeScalars.first : text.unicodeScalars.last
            return scalar.map { [.string(String($0))] } ?? []
        default: throw mismatch(input, expected: self == .length ? "a list, a map or a string" : "a list")
        }
    }

    /// One attribute of each item. Dots in the attribute select nested keys.
    private func items(
        of input: CeleryValue,
        attribute: CeleryValue?,
        fallback: CeleryValue? = .none
    ) throws(TemplateError) -> [CeleryValue] {
        let items = try items(of: input)
        guard let attribute else { return items }
        let keys = attribute.stringValue?.split(separator: ".").map { CeleryValue.string(String($0)) } ?? [attribute]

        var values: [CeleryValue] = []
        for var value in items {
            do throws(TemplateError) {
                for key in keys { value = try value.element(key) }
            } catch {
                guard error.isUndefined, fallback != .none else {
                    throw TemplateError("the filter '\(rawValue)' failed at index \(values.count): \(error)")
                }
                value = .null
            }
            values.append(value.isNull ? fallback ?? value : value)
        }
        return values
    }

    /// Applies `first`, `last`, `min` or `max`.
    private func select(from items: [CeleryValue]) throws(TemplateError) -> CeleryValue {
        guard var best = self == .last ? items.last : items.first else {
            throw TemplateError(undefined: "the filter '\(rawValue)' got an empty value; add '| default(…)' after it")
        }
        guard self == .min || self == .max else { return best }

        // Jinja ignores case here.
        func key(_ value: CeleryValue) -> CeleryValue { value.stringValue.map { .string($0.lowercased()) } ?? value }
        let preferredOrder: ValueOrder = self == .min ? .ascending : .descending
        for item in items.dropFirst() where try key(item).order(key(best)) == preferredOrder {
            best = item
        }
        return best
    }

    private static func sum(_ items: [CeleryValue], start: CeleryValue) throws(TemplateError) -> CeleryValue {
        // Floats before the first decimal must not be added as floats.
        var total = items.contains(where: \.isDecimal) ? ExactNumber(start)?.decimal ?? start : start
        for item in items {
            guard item.approximation != nil else { throw Filter.sum.mismatch(item, expected: "numbers") }
            total = try Arithmetic.add.apply(total, item)
        }
        return total
    }

    /// Joins values as text, within the size limit for strings.
    private static func join(_ items: [CeleryValue], separator: CeleryValue) throws(TemplateError) -> CeleryValue {
        let separator = separator.interpolated
        var text = ""
        for (index, item) in items.enumerated() {
            if index > 0 { try ExpressionLimits.append(separator, to: &text) }
            try ExpressionLimits.append(item.interpolated, to: &text)
        }
        return .string(text)
    }
}
