import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import OrderedCollections

/// How a task name is configured: its options, limits and schedules.
struct TaskNameSettings: Sendable {
    /// A periodic task that sends this task.
    struct Schedule: Sendable {
        var entryName: String
        var entryPath: String
        var words: String
        /// The entry's status, if it is certain. It is not if `celery beat` may be sending the entry.
        var status: String?
    }

    /// The task's options. It is nil unless a Chard worker has described the task, or a rule was set at runtime.
    var options: FactGroup?
    var limitsPath: String
    var schedules: [Schedule] = []
    /// Whether the schedules could not be read.
    var areSchedulesUnknown = false

    private static let maxSchedules = 50
    private static let maxOptions = 100
    private static let maxNestedOptions = 20
    private static let maxKeyLength = 100
    private static let maxValueLength = 600

    /// The options whose values are seconds.
    private static let durationOptions: Set<String> = [
        "time_limit", "soft_time_limit", "default_retry_delay", "expires", "for",
    ]

    init(_ name: String, _ monitor: Monitor) async {
        limitsPath = "/limits\(Format.query([("q", name)]))"
        let rules = try? await monitor.ask(.redis) { try await monitor.flow().rules() }
        let overrides = (rules ?? []).filter { GlobPattern($0.task).matches(name) }
        var facts = monitor.catalog.description(of: name).map { Self.facts(of: $0, redaction: monitor.redaction) } ?? []
        for rule in overrides {
            let definition: String = monitor.redaction.text(rule.definition)
            facts.append(("Set at runtime for \(rule.task)", definition))
        }
        options = facts.isEmpty ? nil : FactGroup("Limits and options", facts)

        guard let listing = try? await monitor.ask(.redis, { try await BeatListing(monitor.celery) }) else {
            areSchedulesUnknown = true
            return
        }
        schedules = listing.rows.filter { $0.entry.task == name }.prefix(Self.maxSchedules).map { row in
            Schedule(
                entryName: row.entry.name,
                entryPath: SchedulePage.path(of: row.entry.name),
                words: ScheduleWords.text(row.entry.schedule),
                status: Self.status(row, isSentByChard: listing.leader != nil)
            )
        }
    }

    private static func status(_ row: BeatListing.Row, isSentByChard: Bool) -> String? {
        guard row.owner.takesChanges else { return nil }
        guard row.entry.isEnabled else { return "disabled" }
        guard isSentByChard else { return nil }
        guard row.pause == nil else { return "paused" }
        return row.next.map { "due \(Format.ago(Format.now - $0.secondsSince1970))" }
    }

    private static func facts(of task: TaskDescription, redaction: Redaction) -> [(String, String?)] {
        let parameters = task.parameters + (task.isVariadic ? ["…"] : [])
        let settings = (Array(task.options) + Array(task.flow)).prefix(maxOptions).filter { !$0.value.isNull }
        var facts: [(String, String?)] = [
            ("Parameters", parameters.isEmpty ? nil : Format.short(parameters.joined(separator: ", "), maxValueLength)),
            ("Queue", task.queue),
        ]
        for (key, value) in settings {
            let shown: String = redaction.text(text(value, of: key))
            facts.append((Format.short(key, maxKeyLength), shown))
        }
        return facts
    }

    /// Formats the value of an option, and nested rules as `key: value` pairs.
    private static func text(_ value: CeleryValue, of key: String) -> String {
        if durationOptions.contains(key), let seconds = value.doubleValue { return Format.duration(seconds) }
        guard let map = value.mapValue else { return FactGroup.text(value) }
        let pairs = map.prefix(maxNestedOptions).compactMap { key, value -> String? in
            let isEmptyList = value.arrayValue?.isEmpty ?? false
            return value.isNull || isEmptyList ? nil : "\(key): \(text(value, of: key))"
        }
        return Format.short(pairs.joined(separator: ", "), maxValueLength)
    }
}
