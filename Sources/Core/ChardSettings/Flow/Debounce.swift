/// Of a burst of tasks only the last runs (`debounce` of a task in queues.yaml).
public struct Debounce: Sendable, Hashable {
    /// The arguments by whose values there are bursts apart; none: all tasks of that name are one.
    public var key: [String]
    /// How long nothing more has to come.
    public var wait: Duration
    /// How long a burst without an end puts it off; nil: for ever.
    public var atMost: Duration?

    /// - Parameters:
    ///   - wait: How long nothing more has to come.
    ///   - key: Names of arguments, or their positions.
    ///   - atMost: How long a burst without an end puts it off.
    public init(_ wait: Duration, key: String..., atMost: Duration? = nil) {
        (self.wait, self.key, self.atMost) = (wait, key, atMost)
    }

    static let waits: ClosedRange<Duration> = .milliseconds(50) ... .seconds(7 * 86_400)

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
