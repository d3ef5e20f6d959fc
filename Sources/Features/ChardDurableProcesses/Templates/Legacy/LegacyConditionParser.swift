import CeleryProtocol

extension LegacyCondition {
    /// Parses a condition in language 1.
    init(_ text: String) throws(TemplateError) {
        guard text.utf8.count <= 10_000 else {
            throw TemplateError("a condition of \(text.utf8.count) bytes is too long")
        }
        var parser = LegacyConditionParser(tokens: try LegacyConditionParser.tokens(text), text: text)
        self = try parser.parse()
    }
}

/// Parses conditions in language 1 with Python's precedence: comparisons, not, and, or.
struct LegacyConditionParser {
    enum Token: Hashable {
        case value(Template)
        /// A keyword, an operator or a punctuation mark.
        case word(String)
    }

    private static let maxDepth = 50
    private static let maxTokens = 500
    private static let signs = ["==", "!=", "<=", ">=", "<", ">", "(", ")", "[", "]", ","]

    var tokens: [Token]
    let text: String
    private var position = 0
    private var depth = 0

    init(tokens: [Token], text: String) {
        self.tokens = tokens
        self.text = text
    }

    /// Splits a condition into tokens.
    static func tokens(_ text: String) throws(TemplateError) -> [Token] {
        var tokens: [Token] = []
        var rest = text[...].trimmed
        while let first = rest.first {
            tokens.append(try takeToken(startingWith: first, from: &rest, of: text))
            rest = rest.trimmed
            guard tokens.count <= maxTokens else {
                throw TemplateError("a condition of more than \(maxTokens) tokens is too long")
            }
        }
        return tokens
    }

    /// Removes the first token from `rest`. `text` is the whole condition, for errors.
    private static func takeToken(
        startingWith first: Character,
        from rest: inout Substring,
        of text: String
    ) throws(TemplateError) -> Token {
        if rest.hasPrefix("{{") {
            guard let end = rest.firstRange(of: "}}") else {
                throw TemplateError("\"\(text.prefix(80))\" has {{ without }}")
            }
            let path = try TemplatePath(rest[..<end.lowerBound].dropFirst(2).trimmed)
            rest = rest[end.upperBound...]
            return .value(.path(path))
        }
        if first == "'" || first == "\"" {
            let content = rest.dropFirst()
            guard let end = content.firstIndex(of: first) else {
                throw TemplateError("a string in \"\(text.prefix(80))\" has no closing quote")
            }
            rest = content[content.index(after: end)...]
            return .value(.constant(.string(String(content[..<end]))))
        }
        if let sign = signs.first(where: rest.hasPrefix) {
            rest = rest.dropFirst(sign.count)
            return .word(sign)
        }

        let word = rest.prefix { $0.isLetter || $0.isNumber || "_.+-".contains($0) }
        guard !word.isEmpty else { throw TemplateError("\(first) is not valid in a condition") }
        rest = rest.dropFirst(word.count)
        return try token(String(word))
    }

    /// The token for a keyword, a constant or a number.
    private static func token(_ word: String) throws(TemplateError) -> Token {
        switch word {
        case "and", "or", "not", "in": return .word(word)
        case "true", "True": return .value(.constant(true))
        case "false", "False": return .value(.constant(false))
        case "null", "None": return .value(.constant(.null))
        default:
            if let number = Int(word) { return .value(.constant(.int(number))) }
            // `Double` would also accept words such as `inf`.
            let startsLikeNumber = word.first.map { $0.isNumber || "+-.".contains($0) } ?? false
            if startsLikeNumber, let number = Double(word), number.isFinite {
                return .value(.constant(.double(number)))
            }
            throw TemplateError(
                "\(word) is not valid in a condition; put strings in quotes and references in {{…}}"
            )
        }
    }

    /// Parses all tokens as one condition.
    mutating func parse() throws(TemplateError) -> LegacyCondition {
        let condition = try disjunction()
        guard position == tokens.count else { throw unexpectedToken() }
        return condition
    }

    private mutating func disjunction() throws(TemplateError) -> LegacyCondition {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.maxDepth else { throw TemplateError("a condition is nested deeper than \(Self.maxDepth)") }
        var condition = try conjunction()
        while take("or") { condition = .either(condition, try conjunction()) }
        return condition
    }

    private mutating func conjunction() throws(TemplateError) -> LegacyCondition {
        var condition = try negation()
        while take("and") { condition = .both(condition, try negation()) }
        return condition
    }

    private mutating func negation() throws(TemplateError) -> LegacyCondition {
        var isNegated = false
        while take("not") { isNegated.toggle() }
        let condition = try comparison()
        return isNegated ? .not(condition) : condition
    }

    private mutating func comparison() throws(TemplateError) -> LegacyCondition {
        let left = try operand()
        if take("not") {
            guard take("in") else { throw unexpectedToken() }
            return .not(.compare(left, .isIn, try operand()))
        }
        guard position < tokens.count, case .word(let word) = tokens[position],
            let comparison = Comparison(rawValue: word)
        else { return left }
        position += 1
        return .compare(left, comparison, try operand())
    }

    private typealias Comparison = LegacyCondition.Comparison

    private mutating func operand() throws(TemplateError) -> LegacyCondition {
        if take("(") {
            let condition = try disjunction()
            guard take(")") else { throw unexpectedToken() }
            return condition
        }
        if take("[") { return .value(try list()) }
        guard position < tokens.count, case .value(let template) = tokens[position] else { throw unexpectedToken() }
        position += 1
        return .value(template)
    }

    private mutating func list() throws(TemplateError) -> Template {
        var items: [Template] = []
        while !take("]") {
            if !items.isEmpty, !take(",") { throw unexpectedToken() }
            guard position < tokens.count, case .value(let template) = tokens[position] else { throw unexpectedToken() }
            items.append(template)
            position += 1
        }
        return .list(items)
    }

    /// Consumes the word if it is the next token, and returns whether it was.
    private mutating func take(_ word: String) -> Bool {
        guard position < tokens.count, tokens[position] == .word(word) else { return false }
        position += 1
        return true
    }

    private func unexpectedToken() -> TemplateError {
        let problem =
            switch position < tokens.count ? tokens[position] : nil {
            case nil: "ends too early"
            case .word(let word): "has an unexpected \(word)"
            case .value(.constant(let value)):
                "has an unexpected \(String(decoding: JSONWriter.bytes(value), as: UTF8.self))"
            case .value: "has an unexpected {{…}}"
            }
        return TemplateError("the condition \"\(text.prefix(80))\" \(problem)")
    }
}
