import Yams

/// Expands `<<` merges and rejects the YAML features that a definition would otherwise ignore.
struct YAMLExpansion {
    private static let maxDepth = 50
    /// What a node costs in addition to the bytes of its text.
    private static let nodeCost = 40
    private static let tagPrefix = "tag:yaml.org,2002:"

    let log: ProblemLog
    /// The bytes that the document may still take with its aliases expanded.
    private var budget = 16 * DefinitionYAML.maxBytes

    init(log: ProblemLog) { self.log = log }

    /// The expanded document, or nil if a problem was logged.
    mutating func document(_ root: Node) -> Node? {
        let earlierProblems = log.problems.count
        let node = expanded(root, depth: 0)
        return log.problems.count == earlierProblems ? node : nil
    }

    private mutating func expanded(_ node: Node, depth: Int) -> Node {
        guard budget >= 0 else { return node }
        budget -= Self.nodeCost + (node.scalar?.string.utf8.count ?? 0)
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
            let children = items.map { expanded($0, depth: depth + 1) }
            return .sequence(Node.Sequence(children, .implicit, items.style, items.mark))
        case .mapping(let mapping):
            check(mapping.tag, among: ["map"], of: node)
            return .mapping(.init(pairs(of: mapping, depth: depth), .implicit, mapping.style, mapping.mark))
        case .alias: return node
        }
    }

    /// The pairs of a map with its merges expanded. A map's own keys win over merged ones, and an earlier merged map
    /// wins over a later one.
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

    /// Logs a problem if the node has an explicit tag that is not supported for its kind.
    private func check(_ tag: Tag, among supported: [String], of node: Node) {
        let name = tag.rawValue
        guard !name.isEmpty, !supported.contains(where: { name == Self.tagPrefix + $0 }) else { return }
        let shown = name.hasPrefix(Self.tagPrefix) ? "!!" + name.dropFirst(Self.tagPrefix.count) : name
        log.add(
            "the YAML tag \(shown.prefix(60)) is not supported here; remove it, or put the value in quotes",
            line: node.mark?.line
        )
    }
}
