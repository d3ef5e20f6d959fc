/// How many tasks of one kind run at once over all workers (`concurrency` of a task in queues.yaml).
public struct ConcurrencyLimit: Sendable, Hashable {
    public var limit: Int
    /// The arguments by whose values the tasks are counted apart; none: all together.
    public var key: [String]

    /// - Parameters:
    ///   - limit: How many, at least 1.
    ///   - key: Names of arguments, as `customer_id` or `order.customer`, or their positions.
    public init(_ limit: Int, key: String...) {
        (self.limit, self.key) = (max(1, limit), key)
    }

    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskConcurrency.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        switch section {
        case .section(let section):
            guard section.has(keys.limit) else {
                section.problem("is missing; set the number of tasks that can run at once, e.g. limit: 3", keys.limit)
                return nil
            }
            guard let limit = section.integer(keys.limit, in: 1...1_000_000) else { return nil }
            self.init(limit)
            self.key = section.values(keys.key)?.map(\.text) ?? []
        case .value:
            guard let limit = reader.integer(key, in: 1...1_000_000) else { return nil }
            self.init(limit)
        }
    }
}
