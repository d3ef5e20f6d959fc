import CeleryProtocol

/// Literals, references, selections, filters and tests.
extension ExpressionParser {
    mutating func primary() throws(TemplateError) -> Node {
        scanner.skipSpace()
        try countTerm()
        if isOutsideBraces, scanner.isAt("{{") { return try braces() }
        if scanner.isAtStep { return try reference(scanner.name()) }
        if let number = try scanner.number() { return .constant(number) }
        if let quote = scanner[0], quote == "'" || quote == "\"" {
            scanner.position += 1
            return isOutsideBraces ? try quotedTemplate(quote) : .constant(.string(try scanner.string(until: quote)))
        }
        if scanner.take("(") {
            let node = try expression()
            try expect(")")
            return node
        }
        if scanner.take("[") { return try list() }
        if !scanner.isAt("{{"), scanner.take("{") { return try map() }
        let before = scanner
        switch scanner.name() {
        case "true", "True": return .constant(true)
        case "false", "False": return .constant(false)
        case "none", "None", "null": return .constant(.null)
        case "", "and", "or", "not", "in", "is", "if", "else": throw before.unexpected(expected: "a value")
        case let name: return try reference(name)
        }
    }

    private func reference(_ name: String) throws(TemplateError) -> Node {
        guard !isOutsideBraces else {
            throw scanner.error("unexpected '\(name.prefix(40))'; put strings in quotes and references in {{…}}")
        }
        return .path(TemplatePath(root: name, keys: []))
    }

    /// Whether another item follows in a list that `closing` ends. A trailing comma is allowed.
    private mutating func hasItem(before closing: String, isFirst: Bool) throws(TemplateError) -> Bool {
        if scanner.take(closing) { return false }
        guard isFirst || scanner.take(",") else { throw scanner.unexpected(expected: "',' or '\(closing)'") }
        return !scanner.take(closing)
    }

    private mutating func list() throws(TemplateError) -> Node {
        var items: [Node] = []
        while try hasItem(before: "]", isFirst: items.isEmpty) { items.append(try expression()) }
        return .list(items)
    }

    private mutating func map() throws(TemplateError) -> Node {
        var keys: [Node] = []
        var values: [Node] = []
        while try hasItem(before: "}", isFirst: keys.isEmpty) {
            let key = try expression()
            guard !keys.contains(key) else { throw scanner.error("a map has the same key twice") }
            keys.append(key)
            try expect(":")
            values.append(try expression())
        }
        return .map(keys: keys, values: values)
    }

    /// `.key` and `[key]`. Constant keys extend a path, so that they are checked when the definition is published.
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

    /// `| filter(…)` and `is test`.
    mutating func filters(of input: Node) throws(TemplateError) -> Node {
        var node = input
        while true {
            if scanner.take(word: "is") {
                node = try test(of: node)
            } else if !scanner.isAt("||"), scanner.take("|") {
                let name = scanner.identifier()
                guard let filter = Filter(rawValue: name) else {
                    let known = Filter.allCases.map(\.rawValue).joined(separator: ", ")
                    throw scanner.error("unknown filter '\(name.prefix(40))'; the filters are \(known)")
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

    private mutating func arguments(of filter: Filter) throws(TemplateError) -> [Node?] {
        let parameters = filter.parameters
        var arguments = [Node?](repeating: nil, count: parameters.count)
        var count = 0
        let hasArguments = scanner.take("(")
        while hasArguments, try hasItem(before: ")", isFirst: count == 0) {
            var place = filter == .map ? nil : Optional(count)
            var ahead = scanner
            let name = ahead.identifier()
            if !name.isEmpty, !ahead.take("=="), ahead.take("=") {
                scanner = ahead
                place = parameters.firstIndex(of: name)
            }
            guard let place, place < parameters.count, arguments[place] == nil else { throw usage(of: filter) }
            arguments[place] = try expression()
            count += 1
        }
        if filter == .map, arguments[0] == nil { throw usage(of: filter) }
        if filter == .round, case .constant(let method) = arguments[1] { _ = try ExactNumber.Rounding(method) }
        return arguments
    }

    private func usage(of filter: Filter) -> TemplateError {
        let list = filter.parameters.map { "\($0)=…" }.joined(separator: ", ")
        return scanner.error("wrong arguments; write '\(filter.rawValue)\(list.isEmpty ? "" : "(\(list))")'")
    }
}
