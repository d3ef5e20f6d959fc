/// A dictionary that knows which of its keys was used least recently. All operations take constant time.
struct RecentlyUsed<Key: Hashable & Sendable, Value: Sendable> {
    private struct Node {
        var value: Value
        var older: Key?
        var newer: Key?
    }

    private var nodes: [Key: Node] = [:]
    private var newest: Key?
    private(set) var oldest: Key?

    /// Reads a value without counting that as a use.
    subscript(key: Key) -> Value? { nodes[key]?.value }

    func keys(where isIncluded: (Value) -> Bool) -> [Key] { nodes.compactMap { isIncluded($1.value) ? $0 : nil } }

    /// Changes a value without counting that as a use.
    mutating func replace(_ key: Key, with value: Value) { nodes[key]?.value = value }

    /// Stores the value as the most recently used.
    mutating func use(_ key: Key, _ value: Value) {
        guard newest != key else { return replace(key, with: value) }
        remove(key)
        nodes[key] = Node(value: value, older: newest)
        if let newest { nodes[newest]?.newer = key } else { oldest = key }
        newest = key
    }

    @discardableResult
    mutating func remove(_ key: Key) -> Value? {
        guard let node = nodes.removeValue(forKey: key) else { return nil }
        if let older = node.older { nodes[older]?.newer = node.newer } else { oldest = node.newer }
        if let newer = node.newer { nodes[newer]?.older = node.older } else { newest = node.older }
        return node.value
    }
}
