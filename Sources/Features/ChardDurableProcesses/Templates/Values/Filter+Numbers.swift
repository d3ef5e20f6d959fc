import CeleryProtocol

/// The filters for numbers.
extension Filter {
    func absolute(_ input: CeleryValue) throws(TemplateError) -> CeleryValue {
        guard input.approximation != nil else { throw mismatch(input, expected: "a number") }
        return try input.order(0) == .ascending ? try Arithmetic.multiply.apply(-1, input) : input
    }

    /// Rounds the digits as they are written. The result has the type of the input.
    func round(_ input: CeleryValue, precision: CeleryValue, method: CeleryValue) throws(TemplateError) -> CeleryValue {
        guard input.approximation != nil else { throw mismatch(input, expected: "a number") }
        let limit = ExpressionLimits.digits / 2
        guard let places = precision.intValue, (-limit...limit).contains(places) else {
            throw TemplateError("the precision of 'round' must be an int from \(-limit) to \(limit)")
        }
        let method = try ExactNumber.Rounding(method)

        guard let number = ExactNumber(input) else { return input }
        if case .double = input {
            // Every float is small enough to be rounded without the limit on digits.
            return number.rounded(toExponent: -places, method).decimal.approximation.map(CeleryValue.double) ?? input
        }
        let rounded = try number.bounded().rounded(toExponent: -places, method)
        return input.isDecimal ? rounded.decimal : try rounded.integer()
    }

    /// Applies `int`, `float` or `decimal`. Unlike in Jinja, a value that is not a number is an error without a
    /// fallback.
    func convert(_ input: CeleryValue, fallback: CeleryValue?) throws(TemplateError) -> CeleryValue {
        let number = Self.coercedToNumber(input)
        if let exact = ExactNumber(number) {
            if self == .int { return try exact.integer() }
            if self == .decimal { return number.isDecimal ? number : exact.decimal }
            guard let float = number.approximation, float.isFinite else {
                throw TemplateError("overflow: the number is too large for a float")
            }
            return .double(float)
        }
        if self != .int, let nonFinite = number.approximation {
            return self == .float ? .double(nonFinite) : .decimal(number.interpolated)
        }

        if let fallback { return fallback }
        // The value is not quoted, because it can be a secret.
        throw TemplateError(
            "the filter '\(rawValue)' got a \(input.pythonTypeName) value that is not a finite number; "
                + "to use a fallback, write '| \(rawValue)(0)'"
        )
    }

    /// A Boolean as 1 or 0, and a numeric string as a decimal. Any other value stays as it is.
    private static func coercedToNumber(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .bool(let flag): .int(flag ? 1 : 0)
        case .string(let text): ExactNumber(parsing: String(text.trimmed))?.decimal ?? value
        default: value
        }
    }
}
