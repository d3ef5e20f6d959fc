import CeleryProtocol
import Yams

/// A map in a definition file. Problems with its values go to the log.
struct DefinitionSection {
    /// A key of the map, its value and its line.
    struct Entry {
        let name: String
        let node: Node
        let line: Int?
    }

    let entries: [Entry]
    /// How problems name the section, as in `step reserve`.
    let title: String
    let line: Int?
    let log: ProblemLog

    /// Logs a problem and returns nil if the node is not a map.
    init?(_ node: Node, _ title: String, _ log: ProblemLog) {
        self.title = title
        self.log = log
        line = node.mark?.line
        guard case .mapping(let mapping) = node else {
            log.add("\(title) must be a map of keys and values", line: node.mark?.line)
            return nil
        }
        var entries: [Entry] = []
        for (key, value) in mapping {
            guard let name = key.scalar?.string else {
                log.add(DefinitionYAML.bracesHint, line: key.mark?.line ?? node.mark?.line)
                return nil
            }
            entries.append(Entry(name: name, node: value, line: key.mark?.line))
        }
        self.entries = entries
    }

    subscript(key: String) -> Entry? { entries.first { $0.name == key } }

    /// The title of a definition's top level.
    static let rootTitle = "the process"

    /// How problems name a key: `step reserve.retries`, or `version` at the top level.
    func path(of key: String) -> String { title == Self.rootTitle ? key : "\(title).\(key)" }

    /// Logs a problem with a key, or with the whole section.
    func report(_ text: String, _ key: String? = nil) {
        let subject = key.map(path) ?? title
        let keyLine = key.flatMap { self[$0]?.line }
        log.add("\(subject) \(text)", line: keyLine ?? line)
    }

    /// Rejects a key, if it is present, that language 1 accepted and ignored.
    func reject(_ key: String, _ reason: String) {
        if log.isStrict, self[key] != nil { report(reason, key) }
    }

    /// Logs a problem for each key that is not one of these.
    func expect(_ validKeys: [String]) {
        for entry in entries where !validKeys.contains(entry.name) {
            log.add(
                "\(title) has an unknown key \(entry.name); the keys are \(validKeys.joined(separator: ", "))",
                line: entry.line
            )
        }
    }

    /// Logs a problem for each key that is not one of these in the file's language.
    func expect(keys: [DefinitionKey]) { expect(keys.filter { log.isStrict || !$0.isNew }.map(\.name)) }

    /// The map under a key, which must have only these keys.
    func section(_ key: String, keys: [DefinitionKey]) -> DefinitionSection? {
        let section = self[key].flatMap { DefinitionSection($0.node, path(of: key), log) }
        section?.expect(keys: keys)
        return section
    }

    /// A string that is used as it is written.
    func text(_ key: String) -> String? {
        guard let entry = self[key] else { return nil }
        guard let scalar = entry.node.scalar, !scalar.string.isEmpty else {
            report("must be a non-empty string", key)
            return nil
        }
        return scalar.string
    }

    /// The name of something, such as a task or a queue. It cannot be calculated.
    func name(_ key: String) -> String? {
        guard let text = text(key) else { return nil }
        guard log.isStrict, let scalar = self[key]?.node.scalar else { return text }
        if Self.hasTemplate(text) {
            report("cannot contain a template; use a fixed value, or one step per value with when", key)
        } else if let value = try? CoreScalar.value(scalar), value.isNull || value.boolValue != nil {
            report("cannot be \(text); give a value, or put \(text) in quotes if it is a name", key)
        } else if text.trimmed != text {
            report("starts or ends with whitespace; remove it", key)
        } else {
            return text
        }
        return nil
    }

    static func hasTemplate(_ text: String) -> Bool { ["{{", "{%", "${"].contains { text.contains($0) } }

    /// One name or a list of names.
    func names(_ key: String, of subject: String) -> [String] {
        guard let entry = self[key] else { return [] }
        let items = entry.node.sequence.map(Array.init) ?? [entry.node]
        let names = items.compactMap(\.scalar?.string)
        let hasInvalidName = log.isStrict && names.contains { $0.isEmpty || Self.hasTemplate($0) }
        if names.count != items.count || hasInvalidName {
            report("must be the name of \(subject) or a list of names, without templates", key)
            return []
        }
        return names
    }

    func integer(_ key: String, in range: ClosedRange<Int>) -> Int? {
        guard let entry = self[key] else { return nil }
        let text = entry.node.scalar?.string ?? ""
        guard let number = Int(text), range.contains(number), !log.isStrict || String(number) == text else {
            let hint =
                if Self.hasTemplate(text) {
                    ", not a template"
                } else if let number = Int(text), range.contains(number) {
                    ", in plain digits"
                } else {
                    ""
                }
            report("must be an integer from \(range.lowerBound) to \(range.upperBound)\(hint)", key)
            return nil
        }
        return number
    }

    /// A Boolean, which is false if the key is missing.
    func flag(_ key: String) -> Bool {
        guard let entry = self[key] else { return false }
        switch entry.node.scalar?.string.lowercased() {
        case "true", "yes", "on": return true
        case "false", "no", "off": return false
        default:
            report("must be true or false", key)
            return false
        }
    }

    /// A positive duration in milliseconds.
    func positiveDuration(_ key: String) -> Int? {
        guard let text = text(key) else { return nil }
        guard let duration = TimeSpan.read(text), duration > 0 else {
            let actual = Self.hasTemplate(text) ? "a template" : text.prefix(80)
            report("must be a positive duration such as 30s, 1h30m, 2d or 1w, not \(actual)", key)
            return nil
        }
        return duration
    }
}
