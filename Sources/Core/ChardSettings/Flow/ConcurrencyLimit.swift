/// The limit on running tasks of one name, across all workers (`concurrency` of a task in queues.yaml).
public struct ConcurrencyLimit: Sendable, Hashable {
    private static let validLimits = 1...1_000_000

    /// How many of the tasks may run at once.
    public var limit: Int
    /// The limit applies separately to each value of these arguments. If empty, all tasks share it.
    public var key: [String]
    /// Tasks with the same name share the limit. If nil, the limit applies to this task alone.
    public var name: String?

    /// - Parameters:
    ///   - limit: The number of tasks, at least 1.
    ///   - key: Names of arguments, as `customer_id` or `order.customer`, or their positions.
    public init(_ limit: Int, key: String...) {
        self.limit = max(1, limit)
        self.key = key
    }

    /// Creates a limit that all tasks with this `name` share.
    public init(_ limit: Int, name: String, key: String...) {
        self.limit = max(1, limit)
        self.name = name
        self.key = key
    }

    /// Reads the setting, which is a number or a map. Returns nil if it is not set or is invalid.
    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskConcurrency.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        switch section {
        case .section(let section):
            guard section.has(keys.limit) else {
                section.problem("is missing; set the number of tasks that can run at once, e.g. limit: 3", keys.limit)
                return nil
            }
            guard let limit = section.integer(keys.limit, in: Self.validLimits) else { return nil }
            self.init(limit)
            self.key = section.values(keys.key)?.map(\.text) ?? []
            name = section.ruleName(keys.name)
        case .value:
            guard let limit = reader.integer(key, in: Self.validLimits) else { return nil }
            self.init(limit)
        }
    }
}
