/// Runs only the last task of a burst (`debounce` of a task in queues.yaml).
public struct Debounce: Sendable, Hashable {
    /// Each value of these arguments has its own burst. If empty, all tasks of that name share one.
    public var key: [String]
    /// The quiet period: the last task runs once no further task has arrived for this long.
    public var wait: Duration
    /// The longest that a continuing burst delays the task; nil for no limit.
    public var atMost: Duration?

    /// - Parameters:
    ///   - wait: The quiet period after which the last task runs.
    ///   - key: Names of arguments, or their positions.
    ///   - atMost: The longest that a continuing burst delays the task.
    public init(_ wait: Duration, key: String..., atMost: Duration? = nil) {
        self.wait = wait
        self.key = key
        self.atMost = atMost
    }

    /// The valid range of `wait` and `at_most`.
    static let waits: ClosedRange<Duration> = .milliseconds(50) ... .seconds(7 * 86_400)

    /// Reads the setting, which is a duration or a map. Returns nil if it is not set or is invalid.
    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskDebounce.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        switch section {
        case .section(let section):
            guard section.has(keys.wait) else {
                section.problem("is missing; set the quiet period, e.g. wait: 5s", keys.wait)
                return nil
            }
            guard let wait = section.duration(keys.wait, in: Self.waits) else { return nil }
            self.init(wait)
            self.key = section.values(keys.key)?.map(\.text) ?? []
            atMost = section.duration(keys.atMost, in: Self.waits)
            if let atMost, atMost < wait { section.problem("must not be shorter than wait", keys.atMost) }
        case .value:
            guard let wait = reader.duration(key, in: Self.waits) else { return nil }
            self.init(wait)
        }
    }
}
