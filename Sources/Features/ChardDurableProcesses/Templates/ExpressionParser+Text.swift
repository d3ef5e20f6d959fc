import CeleryProtocol

/// The text around `{{…}}`.
extension ExpressionParser {
    /// Parses a whole string. If it consists of one `{{…}}`, the value keeps its type.
    mutating func template() throws(TemplateError) -> Node {
        let parts = try parts(until: nil)
        return parts.count == 1 ? parts[0] : .concatenation(parts)
    }

    /// Parses a whole condition.
    mutating func condition() throws(TemplateError) -> Node {
        isOutsideBraces = true
        let node = try expression()
        scanner.skipSpace()
        guard scanner[0] == nil else { throw scanner.unexpected(expected: "an operator") }
        try countTerm()
        _ = try truth(node)
        return node
    }

    /// Parses a quoted string in a condition, outside braces. As in language 1, it has no escapes.
    mutating func quotedTemplate(_ quote: Unicode.Scalar) throws(TemplateError) -> Node {
        let parts = try parts(until: quote)
        guard scanner[0] == quote else { throw scanner.error("a string has no closing quote") }
        scanner.position += 1
        if parts.count == 1, case .constant(.string) = parts[0] { return parts[0] }
        return .concatenation(parts)
    }

    /// Parses `{{…}}`.
    mutating func braces() throws(TemplateError) -> Node {
        scanner.position += 2
        if let sign = scanner[0], sign == "-" || sign == "+" {
            throw scanner.error("whitespace control is not supported; for a sign, put a space before '\(sign)'")
        }
        let wasOutside = isOutsideBraces
        isOutsideBraces = false
        defer { isOutsideBraces = wasOutside }
        let node = try expression()
        try expect("}}")
        try countTerm()
        return node
    }

    /// Parses literal text and `{{…}}`, up to the character `end` or the end of the source.
    private mutating func parts(until end: Unicode.Scalar?) throws(TemplateError) -> [Node] {
        var parts: [Node] = []
        var text = ""
        // The `%` or `#` of an open Jinja statement or comment. It is an error only if it is also closed.
        var openTag: Unicode.Scalar?
        while let scalar = scanner[0], scalar != end {
            if scalar == "{", scanner[1] == "{" {
                if !text.isEmpty { parts.append(.constant(.string(text))) }
                text = ""
                if end == nil { resetLimits() }
                parts.append(try braces())
                continue
            }

            if scalar == "{" {
                try rejectSingleBraces()
                if scanner[1] == "%" || scanner[1] == "#" { openTag = scanner[1] }
            } else if scalar == openTag, scanner[1] == "}" {
                throw scanner.error(
                    "{\(scalar) … \(scalar)} is not supported; use {{ a if condition else b }}, "
                        + "or write {{ '{\(scalar)' }} for the literal characters"
                )
            }
            text.unicodeScalars.append(scalar)
            scanner.position += 1
        }
        if !text.isEmpty || parts.isEmpty { parts.append(.constant(.string(text))) }
        return parts
    }

    /// Rejects `{input.x}` and `${step.result}`, which would reach the task literally.
    private func rejectSingleBraces() throws(TemplateError) {
        var lookahead = scanner
        lookahead.position += 1
        lookahead.skipSpace()
        guard lookahead.isAtStep || lookahead.isAt("input.") else { return }
        throw scanner.error("a reference needs double braces, as in {{input.id}}; write {{ '{' }} for a literal brace")
    }
}
