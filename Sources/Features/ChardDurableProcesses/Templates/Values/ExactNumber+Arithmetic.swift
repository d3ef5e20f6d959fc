import CeleryProtocol

/// Exact arithmetic. All operands must be `bounded()`, and divisors must not be zero.
extension ExactNumber {
    /// The methods of the filter `round`.
    enum Rounding: String, CaseIterable {
        /// To the nearest, and a tie to the even digit, as in Python and Jinja.
        case common
        /// To the nearest, and a tie away from zero.
        case halfUp = "half_up"
        case ceil
        case floor

        init(_ name: CeleryValue) throws(TemplateError) {
            guard let method = name.stringValue.flatMap(Self.init(rawValue:)) else {
                let known = Self.allCases.map(\.rawValue).joined(separator: ", ")
                throw TemplateError("the method of 'round' must be one of \(known)")
            }
            self = method
        }
    }

    /// The significant digits of a quotient that does not terminate, as in Python's default context.
    private static let precision = 28

    func adding(_ other: ExactNumber) -> ExactNumber {
        let (left, right, exponent) = aligned(with: other)
        return ExactNumber(
            isNegative: left < right ? other.isNegative : isNegative,
            digits: isNegative == other.isNegative ? left + right : left.distance(to: right),
            exponent: exponent
        )
    }

    func multiplied(by other: ExactNumber) -> ExactNumber {
        ExactNumber(
            isNegative: isNegative != other.isNegative,
            digits: digits * other.digits,
            exponent: exponent + other.exponent
        )
    }

    /// The exact quotient if it terminates within the precision, and otherwise a rounded one.
    func divided(by other: ExactNumber) -> ExactNumber {
        let precision = max(Self.precision, digits.count)
        let shift = precision + other.digits.count - digits.count + 1
        let (quotient, remainder) = digits.shifted(by: shift).divided(by: other.digits)
        let idealExponent = exponent - other.exponent
        var result = ExactNumber(
            isNegative: isNegative != other.isNegative,
            digits: quotient,
            exponent: idealExponent - shift
        )

        if remainder == .zero {
            // Like Python, drop the trailing zeros that the shift has added.
            let zeros = isZero ? shift : min(shift, quotient.values.prefix { $0 == 0 }.count)
            result.digits = quotient.shifted(by: -zeros)
            result.exponent += zeros
            return result
        }
        // A final 1 stands for the remainder, so that it cannot look like a tie.
        result.digits = quotient.shifted(by: 1) + .one
        result.exponent -= 1
        return result.rounded(toExponent: result.exponent + result.digits.count - precision, .common)
    }

    /// The quotient is rounded down, and the remainder has the sign of the divisor.
    func floorDivided(by other: ExactNumber) -> (quotient: ExactNumber, remainder: ExactNumber) {
        let (left, right, exponent) = aligned(with: other)
        var (quotient, remainder) = left.divided(by: right)
        if isNegative != other.isNegative, remainder != .zero {
            quotient = quotient + .one
            remainder = remainder.distance(to: right)
        }
        return (
            ExactNumber(isNegative: isNegative != other.isNegative, digits: quotient),
            ExactNumber(isNegative: other.isNegative, digits: remainder, exponent: exponent)
        )
    }

    /// The number rounded or padded so that its last digit has the given power of ten.
    func rounded(toExponent target: Int, _ method: Rounding) -> ExactNumber {
        var kept = digits.shifted(by: exponent - target)
        if target > exponent {
            let dropped = Digits(digits.values.prefix(target - exponent))
            let half = Digits([5]).shifted(by: target - exponent - 1)
            let growsAwayFromZero =
                switch method {
                case .common: dropped > half || dropped == half && kept[0] % 2 == 1
                case .halfUp: dropped >= half
                case .ceil: dropped != .zero && !isNegative
                case .floor: dropped != .zero && isNegative
                }
            if growsAwayFromZero { kept = kept + .one }
        }
        return ExactNumber(isNegative: isNegative, digits: kept, exponent: target)
    }
}
