import CeleryProtocol
import OrderedCollections
import Yams

/// Parses the YAML of a definition.
enum DefinitionYAML {
    static let maxBytes = 256 << 10
    static let bracesHint = "YAML reads braces as a map; put {{…}} in quotes, as in \"{{input.order_id}}\""
    /// A private-use character that replaces `*` while the keys are checked.
    private static let maskedAsterisk: Unicode.Scalar = "\u{E000}"

    /// Parses the file's only document. Returns nil if the file is empty, or if a problem was logged.
    ///
    /// In language 2, merges are expanded, all keys are scalars, and the size is bounded.
    static func compose(_ yaml: String, _ log: ProblemLog) -> Node? {
        do {
            guard yaml.utf8.count <= maxBytes else {
                throw TemplateError("the file is larger than \(maxBytes >> 10) KiB; move steps into subprocesses")
            }
            guard log.isStrict else {
                try YAMLAliases.check(Array(yaml.utf8), 0..<yaml.utf8.count)
                return try Yams.compose(yaml: yaml)
            }

            let text = yaml.unicodeScalars.first == "\u{FEFF}" ? String(yaml.unicodeScalars.dropFirst()) : yaml
            guard try hasSafeKeys(text, log), let root = try Yams.compose(yaml: text, .basic) else { return nil }
            var expansion = YAMLExpansion(log: log)
            return expansion.document(root)
        } catch let error as YamlError {
            report(error, to: log)
        } catch {
            log.add("\(error)", line: nil)
        }
        return nil
    }

    private static func report(_ error: YamlError, to log: ProblemLog) {
        switch error {
        case .duplicatedKeysInMapping(let keys, let context):
            log.add("duplicate key \(keys.joined(separator: ", ")); each key must be unique", line: context.mark.line)
        case .composer(_, let problem, let mark, _) where problem.contains("another document"):
            log.add("a second YAML document starts here; put each process in its own file", line: mark.line)
        case .scanner(_, let problem, let mark, _), .parser(_, let problem, let mark, _),
            .composer(_, let problem, let mark, _):
            log.add("invalid YAML: \(problem)", line: mark.line)
        case .reader(let problem, _, _, _): log.add("invalid YAML: \(problem)", line: nil)
        default: log.add("invalid YAML", line: nil)
        }
    }

    /// Whether the text can be parsed safely. The parser hashes keys, which never ends for a key made of nested aliases
    /// ("billion laughs").
    ///
    /// `YAMLAliases.check` would also reject `"*": step` and `{{ a * b }}`. So the text is parsed once with every `*`
    /// replaced, which turns aliases into plain scalars, and the keys of that tree are checked.
    private static func hasSafeKeys(_ yaml: String, _ log: ProblemLog) throws -> Bool {
        guard yaml.utf8.contains(UInt8(ascii: "&")), yaml.utf8.contains(UInt8(ascii: "*")) else { return true }
        let masked = String(String.UnicodeScalarView(yaml.unicodeScalars.map { $0 == "*" ? maskedAsterisk : $0 }))
        guard let root = try Yams.compose(yaml: masked, .basic) else { return true }

        var pending = [(node: root, isKey: false)]
        while let (node, isKey) = pending.popLast() {
            if case .scalar(let scalar) = node {
                guard needsQuotes(scalar, isKey: isKey) else { continue }
                log.add("a key or a string that starts with * needs quotes, as in \"*\"", line: node.mark?.line)
                return false
            }
            guard !isKey else {
                log.add(bracesHint, line: node.mark?.line)
                return false
            }
            if case .sequence(let items) = node { pending += items.map { ($0, false) } }
            if case .mapping(let pairs) = node { pending += pairs.flatMap { [($0.key, true), ($0.value, false)] } }
        }
        return true
    }

    /// Whether a scalar of the masked text starts with `*`, and is a key or not a valid alias.
    private static func needsQuotes(_ scalar: Node.Scalar, isKey: Bool) -> Bool {
        let characters = scalar.string.unicodeScalars
        guard scalar.style == .plain, characters.first == maskedAsterisk else { return false }
        return isKey || !characters.dropFirst().allSatisfy(TemplatePath.isKeyCharacter)
    }

    /// The value of a node from `compose`, by YAML 1.2. `{{…}}` in its strings has no meaning here.
    static func value(_ node: Node) throws(TemplateError) -> CeleryValue {
        switch node {
        case .scalar(let scalar): return try CoreScalar.value(scalar)
        case .sequence(let items): return .array(try items.map(value))
        case .mapping(let pairs):
            let values = try pairs.map { pair throws(TemplateError) in
                (pair.key.scalar?.string ?? "", try value(pair.value))
            }
            return .map(CeleryMap(values) { _, last in last })
        case .alias: throw TemplateError("an alias has no anchor")
        }
    }
}
