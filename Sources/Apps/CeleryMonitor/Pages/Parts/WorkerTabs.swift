import CeleryProtocol
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// What a worker did: its charts.
struct WorkerOverview: Sendable {
    var ranges: [TimeRange.Choice]
    var charts: [ChartModel]
    var changes: Changes?
    var facts: FactGroup
    var newest: [TaskLine]

    init(_ monitor: Monitor, _ worker: WorkerStatus, _ range: TimeRange) async throws {
        let now = Format.now
        let window = await ChartWindow(range, monitor.history, now: now)
        let filter = SeriesFilter(worker: worker.name)
        let buckets = try await monitor.history.series(from: window.from, to: window.to, step: window.step, filter)
        ranges = range.choices()
        charts = [
            .throughput(buckets, step: window.step, range, since: try await monitor.history.listenedSince()),
            .latency(buckets, range),
        ]
        changes = try await Changes(monitor, range, of: worker.name, now: now)
        let counts = worker.counts
        facts = FactGroup(
            "From events",
            [
                ("Software", worker.software), ("Last seen", Format.time(worker.lastHeard, now: now).full),
                ("Heartbeat", "every \(Format.duration(worker.frequency))"),
                ("Clock", Self.drift(worker.drift)), ("Received", Format.count(counts.received)),
                ("Started", Format.count(counts.started)), ("Succeeded", Format.count(counts.succeeded)),
                ("Failed", Format.count(counts.failed)), ("Retried", Format.count(counts.retried)),
                ("Revoked", Format.count(counts.revoked)), ("Rejected", Format.count(counts.rejected)),
            ]
        )
        let page = try await monitor.history.tasks(TaskFilter(worker: worker.name), after: nil, limit: 10)
        newest = page.tasks.map { TaskLine($0, now: now, held: monitor.holds.current) }
    }

    private static func drift(_ drift: Double) -> String {
        drift.magnitude < 1
            ? "in sync" : "\(Format.duration(drift.magnitude)) \(drift > 0 ? "ahead" : "behind")"
    }
}

/// How large its pool is.
struct WorkerPool: Sendable {
    var poolSlots: String

    init(_ report: WorkerReport?) { poolSlots = WorkerStats(report).slots.map(Format.count) ?? "unknown" }
}

/// The queues that it consumes.
struct WorkerQueues: Sendable {
    struct Line: Sendable {
        var queueName: String
        var queuePath: String
        var exchange: String
        var routingKey: String
        var queueFlags: String
        var queueArguments: String
    }

    var consumed: [Line]
    var isKnown: Bool

    init(_ report: WorkerReport?) {
        isKnown = report?.activeQueues != nil
        consumed = (report?.activeQueues ?? []).prefix(500).map { queue in
            let name = queue["name"]?.stringValue ?? "?"
            let exchange = queue["exchange"]
            let flags = ["durable", "exclusive", "auto_delete", "no_ack"].filter { queue[$0]?.boolValue == true }
            return Line(
                queueName: name,
                queuePath: "/queues/\(Format.path(name))",
                exchange: [exchange?["name"]?.stringValue, exchange?["type"]?.stringValue].compactMap { $0 }
                    .joined(separator: ", "),
                routingKey: queue["routing_key"].map(FactGroup.text) ?? "–",
                queueFlags: flags.isEmpty ? "–" : flags.joined(separator: ", ").replacing("_", with: "-"),
                queueArguments: queue["queue_arguments"].map(FactGroup.text) ?? "–"
            )
        }
    }
}

/// What runs there and waits there.
struct WorkerTasks: Sendable {
    struct Line: Sendable {
        var id: String
        var taskPath: String
        var taskName: String
        var argumentsHTML: String
        var when: String
        var pid: String
    }

    struct RevokedLine: Sendable {
        var revokedID: String
        var revokedPath: String
    }

    struct Kind: Sendable {
        var kindTitle: String
        var kindCount: String
        var kindEmpty: String
        var kindTasks: [Line]
        var canTerminate: Bool
        var isScheduled: Bool
    }

    var kinds: [Kind]
    var revokedTasks: [RevokedLine]
    var revokedCount: String
    var isKnown: Bool

    private static let most = 100

    init(_ monitor: Monitor, _ report: WorkerReport?, now: Double) {
        isKnown = report?.active != nil
        func kind(
            _ title: String,
            _ empty: String,
            _ tasks: [CeleryValue]?,
            running: Bool,
            scheduled: Bool = false
        ) -> Kind {
            Kind(
                kindTitle: title,
                kindCount: Format.count(tasks?.count ?? 0),
                kindEmpty: empty,
                kindTasks: (tasks ?? []).prefix(Self.most).map { Self.line($0, monitor, now) },
                canTerminate: running,
                isScheduled: scheduled
            )
        }
        kinds = [
            kind("Running", "No running tasks.", report?.active, running: true),
            kind("Reserved", "No reserved tasks.", report?.reserved, running: false),
            kind("Scheduled", "No scheduled tasks.", report?.scheduled, running: false, scheduled: true),
        ]
        let revoked = report?.revoked ?? []
        revokedTasks = revoked.suffix(Self.most).reversed().map { value in
            let id = FactGroup.text(value)
            return RevokedLine(revokedID: Format.short(id, 100), revokedPath: "/tasks/\(Format.path(id))")
        }
        revokedCount = Format.count(revoked.count)
    }

    private static func line(_ value: CeleryValue, _ monitor: Monitor, _ now: Double) -> Line {
        let task = value["request"] ?? value
        let id = task["id"]?.stringValue ?? "?"
        let start = task["time_start"]?.doubleValue.map { "for \(Format.duration(max(0, now - $0)))" }
        let eta = value["eta"]?.stringValue.map { text in
            Timestamp(iso: text).map { Format.ago(now - $0.secondsSince1970) } ?? Format.short(text, 40)
        }
        return Line(
            id: id,
            taskPath: "/tasks/\(Format.path(id))",
            taskName: Format.short(task["name"]?.stringValue ?? "?", 200),
            argumentsHTML: arguments(task),
            when: start ?? eta ?? "–",
            pid: task["worker_pid"].map(FactGroup.text) ?? "–"
        )
    }

    private static func arguments(_ task: CeleryValue) -> String {
        func text(_ key: String) -> String? {
            guard let value = task[key], !value.isNull else { return nil }
            return value.stringValue ?? PythonRepr.repr(value)
        }
        return KeyValues.line(args: text("args"), kwargs: text("kwargs"))
    }
}

/// The tasks that it can run, with their limits.
struct WorkerLimits: Sendable {
    var limits: [LimitRow]
    var worker: String
    var isForAll = false

    /// What a worker that does not answer said last has no time limits.
    init(_ monitor: Monitor, _ worker: WorkerStatus, _ report: WorkerReport?) async {
        let told = try? await monitor.ask(.workers) {
            worker.isAlive ? try await monitor.inspector.limits(of: [worker.name]) : []
        }
        self.worker = worker.name
        limits = LimitRow.all(told.flatMap { $0.isEmpty ? nil : $0 } ?? [report?.registered ?? []])
    }
}
