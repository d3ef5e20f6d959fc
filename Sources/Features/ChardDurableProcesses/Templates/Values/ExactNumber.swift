import CeleryProtocol

/// A finite decimal number: `digits` × 10^`exponent`. Like Python's `Decimal`, it keeps trailing zeros.
///
/// Foundation's `Decimal` is not used because it drops them, and rounds silently after 38 digits.
struct ExactNumber {
    var isNegative = false
    var digits: Digits
    var exponent = 0

    var isZero: Bool { digits.count == 0 }

    var negated: ExactNumber { ExactNumber(isNegative: !isNegative, digits: digits, exponent: exponent) }

    /// Rejects a number that would take too many digits to write without an exponent.
    func bounded() throws(TemplateError) -> ExactNumber {
        guard max(digits.count + max(exponent, 0), -exponent) <= ExpressionLimits.digits else {
            throw TemplateError("overflow: a number has more than \(ExpressionLimits.digits) digits")
        }
        return self
    }

    /// The number as a decimal value, written without an exponent unless it is too long for that.
    var decimal: CeleryValue {
        let sign = isNegative && !isZero ? "-" : ""
        guard abs(exponent) <= ExpressionLimits.digits else { return .decimal("\(sign)\(digits)E\(exponent)") }
        guard exponent < 0 else { return .decimal("\(sign)\(digits.shifted(by: exponent))") }

        // At least one digit must come before the point.
        let leadingZeros = max(0, 1 - exponent - max(digits.count, 1))
        let text = String(repeating: "0", count: leadingZeros) + digits.description
        return .decimal("\(sign)\(text.dropLast(-exponent)).\(text.suffix(-exponent))")
    }

    /// The number as an integer value, without its fraction.
    func integer() throws(TemplateError) -> CeleryValue {
        let whole = exponent > 0 ? try bounded().digits.shifted(by: exponent) : digits.shifted(by: exponent)
        let text = "\(isNegative ? "-" : "")\(whole)"
        return Int(text).map(CeleryValue.int) ?? .bigInt(text)
    }
}

extension ExactNumber {
    /// Returns nil for NaN, infinities and values that are not numbers. A float counts as its shortest digits, so 0.19
    /// is exactly 0.19.
    init?(_ value: CeleryValue) {
        switch value {
        case .int(let number): self.init(parsing: String(number))
        case .double(let number): self.init(parsing: number.description)
        case .bigInt(let text), .decimal(let text): self.init(parsing: text)
        default: return nil
        }
    }

    /// Parses `-12.50` or `1.25E+3`.
    init?(parsing text: String) {
        var rest = Array(text.utf8)[...]
        isNegative = rest.first == UInt8(ascii: "-")
        if isNegative || rest.first == UInt8(ascii: "+") { rest.removeFirst() }

        if let mark = rest.firstIndex(where: { $0 == UInt8(ascii: "e") || $0 == UInt8(ascii: "E") }) {
            guard let power = Int32(String(decoding: rest[(mark + 1)...], as: UTF8.self)) else { return nil }
            exponent = Int(power)
            rest = rest[..<mark]
        }
        if let point = rest.firstIndex(of: UInt8(ascii: ".")) {
            exponent -= rest.endIndex - point - 1
            rest.remove(at: point)
        }

        let digitBytes = UInt8(ascii: "0")...UInt8(ascii: "9")
        guard !rest.isEmpty, rest.allSatisfy(digitBytes.contains) else { return nil }
        digits = Digits(rest.reversed().map { $0 - digitBytes.lowerBound })
    }
}

extension ExactNumber: Comparable {
    static func == (left: ExactNumber, right: ExactNumber) -> Bool { !(left < right) && !(right < left) }

    static func < (left: ExactNumber, right: ExactNumber) -> Bool {
        guard left.sign == right.sign, left.sign != 0 else { return left.sign < right.sign }
        return left.isNegative ? right.hasSmallerMagnitude(than: left) : left.hasSmallerMagnitude(than: right)
    }

    private var sign: Int {
        if isZero { return 0 }
        return isNegative ? -1 : 1
    }

    private func hasSmallerMagnitude(than other: ExactNumber) -> Bool {
        // Aligning numbers of very different sizes would take many digits.
        let size = digits.count + exponent
        let otherSize = other.digits.count + other.exponent
        guard size == otherSize else { return size < otherSize }

        let (left, right, _) = aligned(with: other)
        return left < right
    }

    /// The digits of both numbers at the smaller of their exponents.
    func aligned(with other: ExactNumber) -> (left: Digits, right: Digits, exponent: Int) {
        let common = min(exponent, other.exponent)
        return (digits.shifted(by: exponent - common), other.digits.shifted(by: other.exponent - common), common)
    }
}
