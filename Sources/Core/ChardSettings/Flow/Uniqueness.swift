/// Which tasks are the same, and for how long one of them is enough (`unique` of a task in queues.yaml).
public struct Uniqueness: Sendable, Hashable {
    public enum Stage: String, Sendable, Hashable, CaseIterable {
        /// Until the first begins: what comes later may know more than it.
        case waiting
        /// Until the first has ended.
        case running
        /// For all of the time, also when the first has ended.
        case period
    }

    /// The arguments that make tasks the same; none: all of them.
    public var key: [String]
    public var stage: Stage
    /// How long a task that has not begun keeps others away, at the longest.
    public var time: Duration

    /// - Parameters:
    ///   - key: Names of arguments, or their positions.
    ///   - stage: Until when others are the same.
    ///   - time: How long that may last for a task that waits; for `period` just so long.
    public init(key: [String] = [], while stage: Stage = .running, for time: Duration = .seconds(3600)) {
        (self.key, self.stage, self.time) = (key, stage, time)
    }

    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskUnique.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        self.init()
        switch section {
        case .section(let section):
            self.key = section.values(keys.key)?.map(\.text) ?? []
            stage = section.choice(keys.stage, of: Stage.self) ?? stage
            time = section.duration(keys.time, in: .seconds(1) ... .seconds(365 * 86_400)) ?? time
        case .value:
            guard reader.flag(key) == true else { return nil }
        }
    }
}
