import CeleryProtocol
import Yams

/// A map of a file of definitions; what is wrong with its values goes into the log.
struct DefinitionSection {
    struct Entry {
        let name: String
        let node: Node
        let line: Int?
    }

    let entries: [Entry]
    /// What it is, for the complaints: `step reserve`.
    let title: String
    let line: Int?
    let log: ProblemLog

    /// Nil, with a complaint, for what is no map.
    init?(_ node: Node, _ title: String, _ log: ProblemLog) {
        (self.title, self.log, line) = (title, log, node.mark?.line)
        guard case .mapping(let mapping) = node else {
            log.add("\(title) must be a map of keys and values", line: node.mark?.line)
            return nil
        }
        var entries: [Entry] = []
        for (key, value) in mapping {
            guard let name = key.scalar?.string else {
                log.add(Self.bracesHint, line: key.mark?.line ?? node.mark?.line)
                return nil
            }
            entries.append(Entry(name: name, node: value, line: key.mark?.line))
        }
        self.entries = entries
    }

    static let bracesHint = "YAML takes braces for a map: put {{…}} in quotes, as in \"{{input.order_id}}\""

    func complain(_ text: String, _ key: String? = nil) {
        log.add("\(title)\(key.map { ".\($0)" } ?? "") \(text)", line: key.flatMap { self[$0]?.line } ?? line)
    }

    subscript(key: String) -> Entry? { entries.first { $0.name == key } }

    func expect(_ known: [String]) {
        for entry in entries where !known.contains(entry.name) {
            log.add(
                "\(title) has an unknown key \(entry.name); there are \(known.joined(separator: ", "))",
                line: entry.line
            )
        }
    }

    func text(_ key: String) -> String? {
        guard let entry = self[key] else { return nil }
        guard let text = entry.node.scalar?.string, !text.isEmpty else {
            complain("must be a text", key)
            return nil
        }
        return text
    }

    func integer(_ key: String, in range: ClosedRange<Int>) -> Int? {
        guard let entry = self[key] else { return nil }
        guard let number = entry.node.scalar.flatMap({ Int($0.string) }), range.contains(number) else {
            complain("must be a whole number from \(range.lowerBound) to \(range.upperBound)", key)
            return nil
        }
        return number
    }

    func flag(_ key: String) -> Bool {
        guard let entry = self[key] else { return false }
        switch entry.node.scalar?.string.lowercased() {
        case "true", "yes", "on": return true
        case "false", "no", "off": return false
        default:
            complain("must be true or false", key)
            return false
        }
    }

    /// Milliseconds.
    func span(_ key: String) -> Int? {
        guard let text = text(key) else { return nil }
        guard let span = TimeSpan.read(text), span > 0 else {
            complain("must be a time such as 30s, 5m, 2h or 2d, not \(text)", key)
            return nil
        }
        return span
    }

    func template(_ key: String) -> Template? { self[key].flatMap { template($0.node, key) } }

    /// - Parameter key: For the complaints.
    func template(_ node: Node, _ key: String) -> Template? {
        if let line = Self.bracesLine(node) {
            log.add("\(title).\(key): \(Self.bracesHint)", line: line)
            return nil
        }
        do {
            return try Template(try CeleryValue(yaml: node))
        } catch {
            log.add("\(title).\(key): \(error)", line: node.mark?.line ?? line)
            return nil
        }
    }

    /// Where a `{{…}}` stands without quotes: YAML reads a map whose key is a map.
    private static func bracesLine(_ node: Node, depth: Int = 0) -> Int? {
        guard depth < 50 else { return nil }
        switch node {
        case .mapping(let mapping):
            for (key, value) in mapping {
                if key.scalar == nil { return key.mark?.line ?? node.mark?.line ?? 0 }
                if let line = bracesLine(value, depth: depth + 1) { return line }
            }
        case .sequence(let items): return items.lazy.compactMap { bracesLine($0, depth: depth + 1) }.first
        default: break
        }
        return nil
    }
}

/// Lengths of time as people write them.
package enum TimeSpan {
    /// Milliseconds of `500ms`, `30s`, `5m`, `2h` or `2d`; a number alone is seconds. At most a hundred years.
    package static func read(_ text: String) -> Int? {
        let units = [("ms", 0.001), ("s", 1), ("m", 60), ("h", 3600), ("d", 86400), ("", 1)]
        guard let (unit, size) = units.first(where: { text.hasSuffix($0.0) }) else { return nil }
        let digits = text.dropLast(unit.count)
        guard digits.utf8.allSatisfy({ (48...57).contains($0) || $0 == 46 }), let number = Double(digits),
            number * size <= 3.2e9
        else { return nil }
        return Int((number * size * 1000).rounded())
    }

    /// `2d`, `90s`: in the largest unit that fits.
    package static func text(_ milliseconds: Int) -> String {
        let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)]
        guard milliseconds > 0, let (unit, size) = units.first(where: { milliseconds % $0.1 == 0 }) else {
            return "\(milliseconds)ms"
        }
        return "\(milliseconds / size)\(unit)"
    }
}
