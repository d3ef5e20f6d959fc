import CeleryProtocol

/// An arithmetic operator. The result is a decimal if an operand is, otherwise a float if an operand is.
package enum Arithmetic: String, Sendable, Hashable {
    case add = "+"
    case subtract = "-"
    case multiply = "*"
    case divide = "/"
    case floorDivide = "//"
    case remainder = "%"

    func apply(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> CeleryValue {
        guard let leftFloat = left.approximation, let rightFloat = right.approximation else {
            return try join(left, right)
        }
        if [.divide, .floorDivide, .remainder].contains(self), !right.isTrue {
            throw TemplateError("division by zero")
        }

        if left.isDecimal || right.isDecimal {
            if let left = ExactNumber(left), let right = ExactNumber(right) { return try exact(left, right).decimal }
            // An operand is NaN or infinite.
            let result = float(leftFloat, rightFloat)
            return ExactNumber(.double(result))?.decimal ?? .decimal(CeleryValue.double(result).interpolated)
        }
        if let result = try integer(left, right) { return result }

        let result = float(leftFloat, rightFloat)
        guard result.isFinite || ExactNumber(left) == nil || ExactNumber(right) == nil else {
            throw TemplateError("overflow: the result of '\(rawValue)' is too large for a float")
        }
        return .double(result)
    }

    /// The exact result for two integers, or nil if the result is a float.
    private func integer(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> CeleryValue? {
        if case .int(let left) = left, case .int(let right) = right, let result = machineInteger(left, right) {
            return .int(result)
        }
        guard self != .divide, left.isInteger, right.isInteger, let left = ExactNumber(left),
            let right = ExactNumber(right)
        else { return .none }
        return try exact(left, right).integer()
    }

    /// The result in the common cases that need only `Int`, or nil if the general algorithm is needed.
    private func machineInteger(_ left: Int, _ right: Int) -> Int? {
        let result: (partialValue: Int, overflow: Bool)
        switch self {
        case .add: result = left.addingReportingOverflow(right)
        case .subtract: result = left.subtractingReportingOverflow(right)
        case .multiply: result = left.multipliedReportingOverflow(by: right)
        case .floorDivide where left >= 0 && right > 0: return left / right
        case .remainder where left >= 0 && right > 0: return left % right
        default: return nil
        }
        return result.overflow ? nil : result.partialValue
    }

    private func exact(_ left: ExactNumber, _ right: ExactNumber) throws(TemplateError) -> ExactNumber {
        let left = try left.bounded()
        let right = try right.bounded()
        let result =
            switch self {
            case .add: left.adding(right)
            case .subtract: left.adding(right.negated)
            case .multiply: left.multiplied(by: right)
            case .divide: left.divided(by: right)
            case .floorDivide: left.floorDivided(by: right).quotient
            case .remainder: left.floorDivided(by: right).remainder
            }
        return try result.bounded()
    }

    private func float(_ left: Double, _ right: Double) -> Double {
        switch self {
        case .add: return left + right
        case .subtract: return left - right
        case .multiply: return left * right
        case .divide: return left / right
        case .floorDivide, .remainder:
            // Python rounds the quotient down, so the remainder has the sign of the divisor.
            let remainder = left.truncatingRemainder(dividingBy: right)
            let signsDiffer = remainder != 0 && (remainder < 0) != (right < 0)
            // A zero has the sign that Python gives it.
            if self == .remainder {
                return signsDiffer ? remainder + right : Double(signOf: right, magnitudeOf: remainder)
            }
            let quotient = ((left - remainder) / right).rounded() - (signsDiffer ? 1 : 0)
            return quotient == 0 ? Double(signOf: left / right, magnitudeOf: 0) : quotient
        }
    }

    /// Applies `+` to two strings or two lists. Any other operation on values that are not numbers is an error.
    private func join(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> CeleryValue {
        let hasString = left.stringValue != nil || right.stringValue != nil
        if self == .add, hasString, var text = left.text, let more = right.text {
            try ExpressionLimits.append(more, to: &text)
            return .string(text)
        }
        if self == .add, case .array(let items) = left, case .array(let more) = right {
            guard items.count + more.count <= ExpressionLimits.items else {
                throw TemplateError("the list would have more than \(ExpressionLimits.items) items; build it in a task")
            }
            return .array(items + more)
        }

        let hint =
            if left.isNull || right.isNull {
                "; replace null with '| default(…)'"
            } else if hasString {
                "; convert the string with '| decimal' or '| int', or join strings with '~'"
            } else {
                ""
            }
        throw TemplateError("cannot calculate \(left.pythonTypeName) \(rawValue) \(right.pythonTypeName)\(hint)")
    }
}

extension CeleryValue {
    var isInteger: Bool {
        switch self {
        case .int, .bigInt: true
        default: false
        }
    }
}
