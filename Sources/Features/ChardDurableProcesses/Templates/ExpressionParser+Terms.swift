import CeleryProtocol

/// Literals, references, selections, filters and tests.
extension ExpressionParser {
    /// Parses a literal, a reference, or an expression in parentheses.
    mutating func primary() throws(TemplateError) -> Node {
        scanner.skipSpace()
        try countTerm()
        if isOutsideBraces, scanner.isAt("{{") { return try braces() }
        if scanner.isAtStep { return try reference(scanner.name()) }
        if let number = try scanner.number() { return .constant(number) }
        if let quote = scanner[0], quote == "'" || quote == "\"" {
            scanner.position += 1
            if isOutsideBraces { return try quotedTemplate(quote) }
            return .constant(.string(try scanner.string(until: quote)))
        }

        if scanner.take("(") {
            let node = try expression()
            try expect(")")
            return node
        }
        if scanner.take("[") { return try list() }
        if !scanner.isAt("{{"), scanner.take("{") { return try map() }

        let start = scanner
        switch scanner.name() {
        case "true", "True": return .constant(true)
        case "false", "False": return .constant(false)
        case "none", "None", "null": return .constant(.null)
        case "", "and", "or", "not", "in", "is", "if", "else": throw start.unexpected(expected: "a value")
        case let name: return try reference(name)
        }
    }

    private func reference(_ name: String) throws(TemplateError) -> Node {
        guard !isOutsideBraces else {
            throw scanner.error("unexpected '\(name.prefix(40))'; put strings in quotes and references in {{…}}")
        }
        return .path(TemplatePath(root: name, keys: []))
    }

    /// Consumes the comma before the next item of a list, or the `closing` sign. A trailing comma is allowed.
    ///
    /// - Returns: Whether an item follows.
    private mutating func advanceToItem(before closing: String, isFirst: Bool) throws(TemplateError) -> Bool {
        if scanner.take(closing) { return false }
        guard isFirst || scanner.take(",") else { throw scanner.unexpected(expected: "',' or '\(closing)'") }
        return !scanner.take(closing)
    }

    private mutating func list() throws(TemplateError) -> Node {
        var items: [Node] = []
        while try advanceToItem(before: "]", isFirst: items.isEmpty) { items.append(try expression()) }
        return .list(items)
    }

    private mutating func map() throws(TemplateError) -> Node {
        var keys: [Node] = []
        var values: [Node] = []
        while try advanceToItem(before: "}", isFirst: keys.isEmpty) {
            let key = try expression()
            guard !keys.contains(key) else { throw scanner.error("a map has the same key twice") }
            keys.append(key)
            try expect(":")
            values.append(try expression())
        }
        return .map(keys: keys, values: values)
    }

    /// Parses any number of `.key` and `[key]`. Constant keys extend a path, so that they are checked when the
    /// definition is published.
    mutating func selections(of whole: Node) throws(TemplateError) -> Node {
        var node = whole
        while true {
            let key: Node
            if scanner.take(".") {
                let name = scanner.name()
                guard !name.isEmpty else { throw scanner.unexpected(expected: "a key") }
                key = .constant(.string(name))
            } else if scanner.take("[") {
                key = try expression()
                try expect("]")
            } else {
                return node
            }

            switch (node, key) {
            case (.path(let path), .constant(.string(let name))):
                node = .path(TemplatePath(root: path.root, keys: path.keys + [name]))
            case (.path(let path), .constant(.int(let index))) where index >= 0:
                node = .path(TemplatePath(root: path.root, keys: path.keys + [String(index)]))
            default: node = .index(node, key)
            }
            try countTerm()
        }
    }

    /// Parses any number of `| filter(…)` and `is test`.
    mutating func filters(of input: Node) throws(TemplateError) -> Node {
        var node = input
        while true {
            if scanner.take(word: "is") {
                node = try test(of: node)
            } else if !scanner.isAt("||"), scanner.take("|") {
                let name = scanner.identifier()
                guard let filter = Filter(rawValue: name) else {
                    let names = Filter.allCases.map(\.rawValue).joined(separator: ", ")
                    throw scanner.error("unknown filter '\(name.prefix(40))'; the filters are \(names)")
                }
                node = .filter(node, filter, try arguments(of: filter))
            } else {
                return node
            }
            try countTerm()
        }
    }

    private mutating func test(of input: Node) throws(TemplateError) -> Node {
        let isNegated = scanner.take(word: "not")
        let node: Node
        switch scanner.identifier() {
        case "none", "None", "null": node = .isNone(input)
        case "defined": node = .isDefined(input)
        case "undefined": node = .not(.isDefined(input))
        case let name:
            throw scanner.error("unknown test '\(name.prefix(40))'; the tests are none, defined and undefined")
        }
        return isNegated ? .not(node) : node
    }

    /// Parses a filter's arguments, and returns them in the order of its parameters. An omitted one is nil.
    private mutating func arguments(of filter: Filter) throws(TemplateError) -> [Node?] {
        let parameters = filter.parameters
        var arguments = [Node?](repeating: nil, count: parameters.count)
        var count = 0
        let hasArguments = scanner.take("(")
        while hasArguments, try advanceToItem(before: ")", isFirst: count == 0) {
            let index: Int?
            if let name = takeArgumentName() {
                index = parameters.firstIndex(of: name)
            } else {
                // The filter `map` takes only keyword arguments.
                index = filter == .map ? nil : count
            }
            guard let index, index < parameters.count, arguments[index] == nil else { throw usage(of: filter) }
            arguments[index] = try expression()
            count += 1
        }

        if filter == .map, arguments[0] == nil { throw usage(of: filter) }
        // A wrong method of rounding is reported when the definition is published.
        if filter == .round, case .constant(let method) = arguments[1] { _ = try ExactNumber.Rounding(method) }
        return arguments
    }

    /// Consumes the `name=` of a keyword argument, and returns the name. Returns nil before a positional argument.
    private mutating func takeArgumentName() -> String? {
        var lookahead = scanner
        let name = lookahead.identifier()
        guard !name.isEmpty, !lookahead.take("=="), lookahead.take("=") else { return nil }
        scanner = lookahead
        return name
    }

    private func usage(of filter: Filter) -> TemplateError {
        let list = filter.parameters.map { "\($0)=…" }.joined(separator: ", ")
        return scanner.error("wrong arguments; write '\(filter.rawValue)\(list.isEmpty ? "" : "(\(list))")'")
    }
}
