import CeleryProtocol

/// Parses expressions with Jinja's precedence, from loosest to tightest:
/// `if`, `or`, `and`, `not`, comparisons, `+ -`, `~`, `* / // %`, filters and tests, signs, `.` and `[]`.
struct ExpressionParser {
    typealias Node = TemplateExpression

    var scanner: ExpressionScanner
    /// Whether this is the part of a condition outside `{{…}}`, where references are not allowed.
    var isOutsideBraces = false
    private var depth = 0
    private var terms = 0
    /// The position from which the length of the current expression is counted.
    private var start = 0

    init(_ text: String) { scanner = ExpressionScanner(text) }

    /// Starts to count length and terms from here.
    mutating func resetLimits() {
        start = scanner.position
        terms = 0
    }

    /// Counts a value or an operator, and throws if the expression has become too long.
    mutating func countTerm() throws(TemplateError) {
        terms += 1
        guard terms <= ExpressionLimits.terms, scanner.position - start <= ExpressionLimits.length else {
            throw scanner.error(
                "the expression is too long; the limits are \(ExpressionLimits.terms) terms and "
                    + "\(ExpressionLimits.length) characters"
            )
        }
    }

    mutating func expect(_ sign: String) throws(TemplateError) {
        guard scanner.take(sign) else { throw scanner.unexpected(expected: "'\(sign)'") }
    }

    /// Parses an expression at the loosest precedence, which is `a if condition else b`.
    mutating func expression() throws(TemplateError) -> Node {
        depth += 1
        defer { depth -= 1 }
        guard depth <= ExpressionLimits.depth else {
            throw scanner.error("the expression is nested deeper than \(ExpressionLimits.depth) levels")
        }

        var node = try disjunction()
        while scanner.take(word: "if") {
            let condition = try disjunction()
            let alternative: Node = scanner.take(word: "else") ? try expression() : .constant(.null)
            node = .choice(node, if: condition, else: alternative)
        }
        return node
    }

    private mutating func disjunction() throws(TemplateError) -> Node {
        var node = try conjunction()
        while scanner.take(word: "or") { node = .or(try truth(node), try truth(try conjunction())) }
        return node
    }

    private mutating func conjunction() throws(TemplateError) -> Node {
        var node = try negation()
        while scanner.take(word: "and") { node = .and(try truth(node), try truth(try negation())) }
        return node
    }

    /// Converts an operand of `and` or `or` to a Boolean if it is outside braces, as language 1 did. A string is a
    /// mistake there.
    func truth(_ node: Node) throws(TemplateError) -> Node {
        guard isOutsideBraces else { return node }
        switch node {
        case .constant(.string), .concatenation:
            throw scanner.error("a quoted string is not a condition; compare it, or remove the quotes")
        case .comparison, .not, .and, .or: return node
        default: return .not(.not(node))
        }
    }

    private mutating func negation() throws(TemplateError) -> Node {
        var count = 0
        while !scanner.isAtStep, scanner.take(word: "not") {
            try countTerm()
            count += 1
        }
        var node = try comparison()
        for _ in 0..<count { node = .not(node) }
        return node
    }

    private mutating func comparison() throws(TemplateError) -> Node {
        var operands = [try sum()]
        var operators: [Comparison] = []
        while let next = try comparisonOperator() {
            operators.append(next)
            operands.append(try sum())
        }
        return operators.isEmpty ? operands[0] : .comparison(operands, operators)
    }

    private mutating func comparisonOperator() throws(TemplateError) -> Comparison? {
        if scanner.take(word: "in") { return .isIn }
        if scanner.take(word: "not") {
            guard scanner.take(word: "in") else { throw scanner.unexpected(expected: "'in'") }
            return .isNotIn
        }
        // The longer operators come first, because `<` is a prefix of `<=`.
        let comparisons: [Comparison] = [.equal, .unequal, .atMost, .atLeast, .less, .greater]
        return comparisons.first { scanner.take($0.rawValue) }
    }

    /// Consumes the first of these operators that follows. The unsupported `**` is left for the error message.
    private mutating func take(_ operations: Arithmetic...) -> Arithmetic? {
        scanner.skipSpace()
        return scanner.isAt("**") ? nil : operations.first { scanner.take($0.rawValue) }
    }

    private mutating func sum() throws(TemplateError) -> Node {
        var node = try concatenation()
        while let operation = take(.add, .subtract) { node = .arithmetic(node, operation, try concatenation()) }
        return node
    }

    private mutating func concatenation() throws(TemplateError) -> Node {
        var parts = [try product()]
        while scanner.take("~") { parts.append(try product()) }
        return parts.count == 1 ? parts[0] : .concatenation(parts)
    }

    private mutating func product() throws(TemplateError) -> Node {
        var node = try filters(of: try signed())
        while let operation = take(.multiply, .floorDivide, .divide, .remainder) {
            node = .arithmetic(node, operation, try filters(of: try signed()))
        }
        return node
    }

    /// Parses a value with any number of signs before it. Each sign becomes a multiplication by 1 or -1.
    private mutating func signed() throws(TemplateError) -> Node {
        var factors: [CeleryValue] = []
        while let sign = take(.add, .subtract) {
            try countTerm()
            factors.append(sign == .add ? 1 : -1)
        }
        var node = try selections(of: try primary())
        for factor in factors {
            if case .constant(let value) = node {
                node = .constant(try Arithmetic.multiply.apply(factor, value))
            } else {
                node = .arithmetic(.constant(factor), .multiply, node)
            }
        }
        return node
    }
}
