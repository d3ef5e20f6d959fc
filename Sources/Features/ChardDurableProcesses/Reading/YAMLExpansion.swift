import Yams

/// Expands `<<` merges and rejects the YAML features that a definition would otherwise ignore.
struct YAMLExpansion {
    private static let maxDepth = 50
    private static let tagPrefix = "tag:yaml.org,2002:"

    let log: ProblemLog
    /// What aliases may still expand to. A node costs its bytes plus 40.
    private var budget = 16 * DefinitionYAML.maxBytes

    init(log: ProblemLog) { self.log = log }

    /// nil if a problem was logged.
    mutating func document(_ root: Node) -> Node? {
        let known = log.problems.count
        let node = expanded(root, depth: 0)
        return log.problems.count == known ? node : nil
    }

    private mutating func expanded(_ node: Node, depth: Int) -> Node {
        guard budget >= 0 else { return node }
        budget -= 40 + (node.scalar?.string.utf8.count ?? 0)
        if budget < 0 { log.add("the file is too large with its aliases expanded", line: node.mark?.line) }
        guard depth <= Self.maxDepth else {
            log.add("values are nested deeper than \(Self.maxDepth) levels", line: node.mark?.line)
            return node
        }
        switch node {
        case .scalar(let scalar):
            check(scalar.tag, among: ["str", "int", "float", "bool", "null", "timestamp", "binary"], of: node)
            return node
        case .sequence(let items):
            check(items.tag, among: ["seq"], of: node)
            return .sequence(.init(items.map { expanded($0, depth: depth + 1) }, .implicit, items.style, items.mark))
        case .mapping(let mapping):
            check(mapping.tag, among: ["map"], of: node)
            return .mapping(.init(pairs(of: mapping, depth: depth), .implicit, mapping.style, mapping.mark))
        case .alias: return node
        }
    }

    /// A map's own keys win over merged ones, and an earlier merged map wins over a later one.
    private mutating func pairs(of mapping: Node.Mapping, depth: Int) -> [(Node, Node)] {
        var names = Set(mapping.compactMap(\.key.scalar?.string))
        var pairs: [(Node, Node)] = []
        for (key, value) in mapping {
            guard let name = key.scalar else {
                log.add(DefinitionYAML.bracesHint, line: key.mark?.line)
                continue
            }
            let value = expanded(value, depth: depth + 1)
            guard name.string == "<<", name.style == .plain else {
                pairs.append((expanded(key, depth: depth), value))
                continue
            }
            for source in value.sequence.map(Array.init) ?? [value] {
                guard case .mapping(let merged) = source else {
                    log.add("<< needs a map or a list of maps, as in <<: *defaults", line: name.mark?.line)
                    continue
                }
                for (key, value) in merged where names.insert(key.scalar?.string ?? "").inserted {
                    pairs.append((key, value))
                }
            }
        }
        return pairs
    }

    private func check(_ tag: Tag, among known: [String], of node: Node) {
        let name = tag.rawValue
        guard !name.isEmpty, !known.contains(where: { name == Self.tagPrefix + $0 }) else { return }
        let shown = name.hasPrefix(Self.tagPrefix) ? "!!" + name.dropFirst(Self.tagPrefix.count) : name
        log.add(
            "the YAML tag \(shown.prefix(60)) is not supported here; remove it, or put the value in quotes",
            line: node.mark?.line
        )
    }
}
