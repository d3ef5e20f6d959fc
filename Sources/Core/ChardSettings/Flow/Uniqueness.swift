/// Which tasks are duplicates, and for how long they are dropped (`unique` of a task in queues.yaml).
public struct Uniqueness: Sendable, Hashable {
    /// How long duplicates of a task are dropped.
    public enum Stage: String, Sendable, Hashable, CaseIterable {
        /// Until the first task starts, because a later one may see newer data.
        case waiting
        /// Until the first task has ended.
        case running
        /// For the whole period, even after the first task has ended.
        case period
    }

    /// The arguments that identify duplicates. If empty, all arguments do.
    public var key: [String]
    public var stage: Stage
    /// The longest that a task that has not started blocks its duplicates.
    public var time: Duration

    /// - Parameters:
    ///   - key: Names of arguments, or their positions.
    ///   - stage: Until when other tasks count as duplicates.
    ///   - time: The longest that this lasts for a waiting task; for `period`, its exact length.
    public init(key: [String] = [], while stage: Stage = .running, for time: Duration = .seconds(3600)) {
        self.key = key
        self.stage = stage
        self.time = time
    }

    /// Reads the setting, which is a flag or a map. Returns nil if deduplication is not turned on.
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
