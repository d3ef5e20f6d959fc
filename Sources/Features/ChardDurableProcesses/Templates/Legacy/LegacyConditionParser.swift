import CeleryProtocol

extension LegacyCondition {
    init(_ text: String) throws(TemplateError) {
        guard text.utf8.count <= 10_000 else {
            throw TemplateError("a condition of \(text.utf8.count) bytes is too long")
        }
        var parser = LegacyConditionParser(tokens: try LegacyConditionParser.tokens(text), text: text)
        self = try parser.whole()
    }
}

/// Parses conditions in language 1 with Python's precedence: comparisons, not, and, or.
struct LegacyConditionParser {
    enum Token: Hashable {
        case value(Template)
        case word(String)
    }

    private static let maxDepth = 50
    private static let maxTokens = 500
    private static let signs = ["==", "!=", "<=", ">=", "<", ">", "(", ")", "[", "]", ","]

    var tokens: [Token]
    let text: String
    private var next = 0
    private var depth = 0

    init(tokens: [Token], text: String) { (self.tokens, self.text) = (tokens, text) }

    static func tokens(_ text: String) throws(TemplateError) -> [Token] {
        var tokens: [Token] = []
        var rest = text[...].trimmed
        while let first = rest.first {
            if rest.hasPrefix("{{") {
                guard let end = rest.firstRange(of: "}}") else {
                    throw TemplateError("\"\(text.prefix(80))\" has {{ without }}")
                }
                let path = try TemplatePath(rest[rest.index(rest.startIndex, offsetBy: 2)..<end.lowerBound].trimmed)
                tokens.append(.value(.path(path)))
                rest = rest[end.upperBound...]
            } else if first == "'" || first == "\"" {
                let content = rest.dropFirst()
                guard let end = content.firstIndex(of: first) else {
                    throw TemplateError("a string in \"\(text.prefix(80))\" has no closing quote")
                }
                tokens.append(.value(.constant(.string(String(content[..<end])))))
                rest = content[content.index(after: end)...]
            } else if let sign = signs.first(where: rest.hasPrefix) {
                tokens.append(.word(sign))
                rest = rest.dropFirst(sign.count)
            } else {
                let word = rest.prefix { $0.isLetter || $0.isNumber || "_.+-".contains($0) }
                guard !word.isEmpty else { throw TemplateError("\(first) is not valid in a condition") }
                tokens.append(try token(String(word)))
                rest = rest.dropFirst(word.count)
            }
            rest = rest.trimmed
            guard tokens.count <= maxTokens else {
                throw TemplateError("a condition of more than \(maxTokens) tokens is too long")
            }
        }
        return tokens
    }

    private static func token(_ word: String) throws(TemplateError) -> Token {
        switch word {
        case "and", "or", "not", "in": return .word(word)
        case "true", "True": return .value(.constant(true))
        case "false", "False": return .value(.constant(false))
        case "null", "None": return .value(.constant(.null))
        default:
            if let number = Int(word) { return .value(.constant(.int(number))) }
            if word.first.map({ $0.isNumber || "+-.".contains($0) }) == true, let number = Double(word), number.isFinite
            {
                return .value(.constant(.double(number)))
            }
            throw TemplateError(
                "\(word) is not valid in a condition; put strings in quotes and references in {{…}}"
            )
        }
    }

    mutating func whole() throws(TemplateError) -> LegacyCondition {
        let condition = try either()
        guard next == tokens.count else { throw surprise() }
        return condition
    }

    private mutating func either() throws(TemplateError) -> LegacyCondition {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.maxDepth else { throw TemplateError("a condition is nested deeper than \(Self.maxDepth)") }
        var condition = try both()
        while take("or") { condition = .either(condition, try both()) }
        return condition
    }

    private mutating func both() throws(TemplateError) -> LegacyCondition {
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
            guard take("in") else { throw surprise() }
            return .not(.compare(left, .isIn, try operand()))
        }
        guard next < tokens.count, case .word(let word) = tokens[next], let comparison = Comparison(rawValue: word)
        else { return left }
        next += 1
        return .compare(left, comparison, try operand())
    }

    private typealias Comparison = LegacyCondition.Comparison

    private mutating func operand() throws(TemplateError) -> LegacyCondition {
        if take("(") {
            let condition = try either()
            guard take(")") else { throw surprise() }
            return condition
        }
        if take("[") { return .value(try list()) }
        guard next < tokens.count, case .value(let template) = tokens[next] else { throw surprise() }
        next += 1
        return .value(template)
    }

    private mutating func list() throws(TemplateError) -> Template {
        var items: [Template] = []
        while !take("]") {
            if !items.isEmpty, !take(",") { throw surprise() }
            guard next < tokens.count, case .value(let template) = tokens[next] else { throw surprise() }
            items.append(template)
            next += 1
        }
        return .list(items)
    }

    private mutating func take(_ word: String) -> Bool {
        guard next < tokens.count, tokens[next] == .word(word) else { return false }
        next += 1
        return true
    }

    private func surprise() -> TemplateError {
        let what =
            switch next < tokens.count ? tokens[next] : nil {
            case nil: "ends too early"
            case .word(let word): "has an unexpected \(word)"
            case .value(.constant(let value)):
                "has an unexpected \(String(decoding: JSONWriter.bytes(value), as: UTF8.self))"
            case .value: "has an unexpected {{…}}"
            }
        return TemplateError("the condition \"\(text.prefix(80))\" \(what)")
    }
}
