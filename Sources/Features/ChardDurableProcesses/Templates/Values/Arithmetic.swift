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
        guard let one = left.approximation, let other = right.approximation else { return try join(left, right) }
        if [.divide, .floorDivide, .remainder].contains(self), !right.isTrue {
            throw TemplateError("division by zero")
        }
        switch (left, right) {
        case (.decimal, _), (_, .decimal):
            let first = ExactNumber(left)
            let second = ExactNumber(right)
            if let first, let second { return try exact(first, second).decimal }
            let result = float(one, other)
            return ExactNumber(.double(result))?.decimal ?? .decimal(CeleryValue.double(result).interpolated)
        case (.int(let one), .int(let other)): if let result = small(one, other) { return .int(result) }
        default: break
        }
        if self != .divide, left.isInteger, right.isInteger, let one = ExactNumber(left), let other = ExactNumber(right)
        {
            return try exact(one, other).integer()
        }
        let result = float(one, other)
        guard result.isFinite || ExactNumber(left) == nil || ExactNumber(right) == nil else {
            throw TemplateError("overflow: the result of '\(rawValue)' is too large for a float")
        }
        return .double(result)
    }

    /// The common cases. nil: the general algorithm is needed.
    private func small(_ left: Int, _ right: Int) -> Int? {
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
        let (left, right) = (try left.bounded(), try right.bounded())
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
            let rest = left.truncatingRemainder(dividingBy: right)
            let wraps = rest != 0 && (rest < 0) != (right < 0)
            // A zero has the sign that Python gives it.
            if self == .remainder { return wraps ? rest + right : Double(signOf: right, magnitudeOf: rest) }
            let quotient = ((left - rest) / right).rounded() - (wraps ? 1 : 0)
            return quotient == 0 ? Double(signOf: left / right, magnitudeOf: 0) : quotient
        }
    }

    /// `+` of two strings or two lists.
    private func join(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> CeleryValue {
        if self == .add, var text = left.text, let more = right.text, left.stringValue ?? right.stringValue != nil {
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
            } else if left.stringValue ?? right.stringValue != nil {
                "; convert the string with '| decimal' or '| int', or join strings with '~'"
            } else { "" }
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
