/// The fairness key, weight and priority with which a turn competes for a slot.
final class Share: Sendable {
    /// The key of all tasks of a queue that have no fairness, which compete as one more key.
    static let others = "\t"

    let key: String
    let weight: Double
    /// Nil if the queue has no priorities, or the priority is unknown. See `PriorityScale`.
    let rank: Int?

    /// - Parameter key: A key from `FlowArguments.sharedKey`, or nil for a task without fairness.
    init(key: String?, weight: Double = 1, rank: Int? = nil) {
        self.key = key.map(KeyedLine.values) ?? Self.others
        self.weight = weight
        self.rank = rank
    }
}

extension Fairness {
    /// The configured weight of a key from `FlowArguments.sharedKey`. The default is 1.
    func weight(of key: String) -> Double {
        guard !weights.isEmpty else { return 1 }
        let values = KeyedLine.values(of: key)
        // Values that start with `#` are encoded, so the configured names are compared in that form.
        guard values.hasPrefix("#") else { return weights[values] ?? 1 }
        return weights.first { FlowArguments.withoutCommas($0.key) == values }?.value ?? 1
    }
}
