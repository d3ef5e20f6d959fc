import ChardIO

/// How Celery's messages are laid out in a Redis broker (`broker.redis:` in queues.yaml).
///
/// These are kombu's transport options. All senders and workers of an app must agree on them.
package struct RedisBrokerSettings: Sendable, Hashable {
    package var keyPrefix = ""
    package var visibilityTimeout = Duration.seconds(3600)
    /// The priorities that have a list of their own, in ascending order. Lower numbers are served first.
    package var prioritySteps = [0, 3, 6, 9]
    package var separator = "\u{06}\u{16}"
    package var unackedKey = "unacked"
    package var unackedIndexKey = "unacked_index"
    /// The prefix of broadcast channels, in which `{db}` stands for the database's number.
    package var fanoutPrefix = "/{db}."
    package var fanoutPatterns = true
    /// How long Redis may be silent. It is half of the default lease, so that a worker can reconnect before its lease
    /// ends.
    package var timeout = Duration.seconds(5)
    /// How long a worker may be silent before others requeue its unacknowledged tasks.
    package var lease = Duration.seconds(10)
    package var pollingInterval = Duration.milliseconds(100)

    package init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.RedisBroker.self
        // These values are parts of Redis keys, so white space around them is significant.
        func exact(_ key: ConfigKey) -> String? { reader.text(key).map { $0.untrimmed ?? $0.text } }
        keyPrefix = exact(keys.keyPrefix) ?? keyPrefix
        separator = exact(keys.separator) ?? separator
        unackedKey = exact(keys.unackedKey) ?? unackedKey
        unackedIndexKey = exact(keys.unackedIndexKey) ?? unackedIndexKey
        if let prefix = reader.value(keys.fanoutPrefix), !prefix.isNull {
            fanoutPrefix = exact(keys.fanoutPrefix) ?? ""
        }
        fanoutPatterns = reader.flag(keys.fanoutPatterns) ?? fanoutPatterns

        let decade = Duration.seconds(315_360_000)
        visibilityTimeout = reader.duration(keys.visibilityTimeout, in: .seconds(1)...decade) ?? visibilityTimeout
        timeout = reader.duration(keys.timeout, in: .milliseconds(100) ... .seconds(600)) ?? timeout
        lease = reader.duration(keys.lease, in: .seconds(2) ... .seconds(3600)) ?? lease
        pollingInterval =
            reader.duration(keys.pollingInterval, in: .milliseconds(10) ... .seconds(60)) ?? pollingInterval

        if let steps = Self.readPrioritySteps(reader) { prioritySteps = steps }
    }

    private static func readPrioritySteps(_ reader: SettingsReader) -> [Int]? {
        let key = ConfigKeys.RedisBroker.prioritySteps
        guard let values = reader.values(key) else { return nil }

        let steps = values.compactMap { Int($0.text) }
        let arePriorities = steps.count == values.count && steps.allSatisfy((0...255).contains)
        let areAscending = zip(steps, steps.dropFirst()).allSatisfy { $0 < $1 }
        guard (1...256).contains(steps.count), arePriorities, areAscending else {
            reader.problem("must be ascending numbers from 0 to 255, e.g. [0, 3, 6, 9]", key)
            return nil
        }
        return steps
    }

    /// Whether both settings name the same keys and channels. Their timeouts may differ.
    func hasSameLayout(as other: Self) -> Bool {
        var other = other
        other.visibilityTimeout = visibilityTimeout
        other.timeout = timeout
        other.lease = lease
        other.pollingInterval = pollingInterval
        return self == other
    }
}

extension RedisBrokerSettings {
    private static var maxPriority: UInt8 { 9 }

    /// The step whose list holds messages of this priority.
    ///
    /// kombu limits a priority to `maxPriority` and rounds it down to a step. A priority below all steps gets the last
    /// step.
    package func step(of priority: UInt8) -> Int {
        prioritySteps.last { $0 <= min(priority, Self.maxPriority) } ?? prioritySteps.last ?? 0
    }
}
