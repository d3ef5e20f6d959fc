/// Whom a turn works for, when it competes for a slot.
final class Share: Sendable {
    /// For all tasks of a queue that have no fairness, which compete as one more key.
    static let others = "\t"

    let key: String
    let weight: Double
    /// Nil if the queue has no priorities, or the priority is unknown. See `PriorityScale`.
    let rank: Int?

    /// - Parameter key: From `FlowArguments.sharedKey`. Nil for a task without fairness.
    init(key: String?, weight: Double = 1, rank: Int? = nil) {
        self.key = key.map(KeyedLine.values) ?? Self.others
        self.weight = weight
        self.rank = rank
    }
}

extension Fairness {
    /// - Parameter key: From `FlowArguments.sharedKey`.
    func weight(of key: String) -> Double {
        guard !weights.isEmpty else { return 1 }
        let values = KeyedLine.values(of: key)
        guard values.hasPrefix("#") else { return weights[values] ?? 1 }
        return weights.first { FlowArguments.withoutCommas($0.key) == values }?.value ?? 1
    }
}
