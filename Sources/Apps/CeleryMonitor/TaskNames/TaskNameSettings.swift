import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import OrderedCollections

/// How a task name is configured: its options, limits and schedules.
struct TaskNameSettings: Sendable {
    struct Schedule: Sendable {
        var entryName: String
        var entryPath: String
        var words: String
        /// Only what is certain, because `celery beat` may be sending it.
        var status: String?
    }

    /// Nil unless a Chard worker has described the task.
    var options: FactGroup?
    var limitsPath: String
    var schedules: [Schedule] = []
    /// Whether the schedules could not be read.
    var areSchedulesUnknown = false

    private static let durations: Set<String> = [
        "time_limit", "soft_time_limit", "default_retry_delay", "expires", "for",
    ]

    init(_ name: String, _ monitor: Monitor) async {
        limitsPath = "/limits\(Format.query([("q", name)]))"
        let rules = try? await monitor.ask(.redis) { try await monitor.flow().rules() }
        let overrides = (rules ?? []).filter { GlobPattern($0.task).matches(name) }
        let facts =
            (monitor.catalog.description(of: name).map { Self.facts($0, monitor) } ?? [])
            + overrides.map { ("Set at runtime for \($0.task)", monitor.redaction.text($0.definition)) }
        options = facts.isEmpty ? nil : FactGroup("Limits and options", facts)
        guard let listing = try? await monitor.ask(.redis, { try await BeatListing(monitor.celery) }) else {
            areSchedulesUnknown = true
            return
        }
        schedules = listing.rows.filter { $0.entry.task == name }.prefix(50).map { row in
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

    private static func facts(_ task: TaskDescription, _ monitor: Monitor) -> [(String, String?)] {
        let parameters = task.parameters + (task.isVariadic ? ["…"] : [])
        let settings = (Array(task.options) + Array(task.flow)).prefix(100).filter { !$0.value.isNull }
        return [("Parameters", parameters.isEmpty ? nil : Format.short(parameters.joined(separator: ", "), 600))]
            + [("Queue", task.queue)]
            + settings.map { (Format.short($0.key, 100), monitor.redaction.text(text($0.value, of: $0.key))) }
    }

    private static func text(_ value: CeleryValue, of key: String) -> String {
        if durations.contains(key), let seconds = value.doubleValue { return Format.duration(seconds) }
        guard let map = value.mapValue else { return FactGroup.text(value) }
        let pairs = map.prefix(20).filter { !$0.value.isNull && $0.value.arrayValue?.isEmpty != true }
            .map { "\($0.key): \(text($0.value, of: $0.key))" }
        return Format.short(pairs.joined(separator: ", "), 600)
    }
}
