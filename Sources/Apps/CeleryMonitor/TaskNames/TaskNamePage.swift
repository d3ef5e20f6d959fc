import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import Foundation

/// One task name: how often and how long it runs, what it uses, why and where it fails, and how it is configured.
struct TaskNamePage: Page {
    struct RunningTask: Sendable {
        var line: TaskLine
        var runningFor: String
    }

    struct Model: Sendable {
        var taskName: String
        var summary: String
        var tasksPath: String
        var sendPath: String
        var canOperate: Bool
        var canPause: Bool
        var pauses: [FlowPage.PauseRow]
        var figures: [Figure]
        /// Whether the task has run, but no worker has measured its memory.
        var lacksUsage: Bool
        var ranges: [TimeRange.Choice]
        var range: String
        var charts: [ChartModel]
        var changes: Changes?
        var causes: [FailureRow]
        var attemptTables: [AttemptsTable]
        var running: [RunningTask]
        var runningCount: String
        var settings: TaskNameSettings
    }

    static let path = "/task-names/:name"
    static let template = "task-name"
    static let section: Section? = .taskNames
    static let maxRunning = 10

    static func link(_ name: String) -> String { "/task-names/\(Format.path(name))" }

    private let name: String
    private let range: TimeRange
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        name = try request.parameter("name")
        guard name.utf8.count <= 255 else { throw .notFound("A task name has at most 255 bytes.") }
        range = TimeRange(request)
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .queues, .every(seconds: 5)] }

    func title(_ model: Model) -> String { name }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let history = monitor.history
        let held = monitor.holds.current
        let from = range.start(now: now)

        // The workers are asked while the history is read.
        let settings = Task { await TaskNameSettings(name, monitor) }
        defer { settings.cancel() }
        let totals = try await history.totals(ofName: name, from: from)
        let workers = try await history.attemptsByWorker(ofName: name, from: from)
        let causes = try await history.failures(ofName: name, from: from)
        let running = try await history.runningTasks(ofName: name, limit: Self.maxRunning)
        let pauses = held.pauses.filter { affects($0.pause, monitor) }
        let oldestData = try await history.oldestData() ?? from
        let attemptTables = [
            AttemptsTable(byWorker: workers, total: totals.attempts), AttemptsTable(byVersion: workers),
        ]

        return Model(
            taskName: name,
            summary: try await summary(monitor, held),
            tasksPath: tasksPath,
            sendPath: "/send\(Format.query([("name", name)]))",
            canOperate: canOperate,
            canPause: canPause(despite: pauses.map(\.pause)),
            pauses: pauses.map { FlowPage.PauseRow($0.pause, count: $0.count, monitor) },
            figures: figures(totals, seconds: now - max(from, oldestData)),
            lacksUsage: totals.attempts.total > 0 && totals.bucket.usage.memoryGrowth == nil,
            ranges: range.choices(),
            range: range.words,
            charts: try await charts(history, totals.bucket.usage, now: now),
            changes: try await Changes(monitor, range, now: now),
            causes: causes.prefix(20).map { FailureRow($0, span: range.rawValue, now: now) },
            attemptTables: attemptTables.compactMap { $0 },
            running: running.tasks.map { task in
                let seconds = max(0, now - (task.started ?? now))
                return RunningTask(line: TaskLine(task, now: now, held: held), runningFor: Format.duration(seconds))
            },
            runningCount: Format.count(running.count),
            settings: await settings.value
        )
    }

    private var tasksPath: String { "/tasks\(Format.query([("name", name)]))" }

    private func canPause(despite pauses: [Pause]) -> Bool {
        let isPaused = pauses.contains { $0.task == name && $0.arguments.isEmpty && $0.queue == nil }
        // The action reads a pattern and trims it, so for some names it would pause other tasks.
        let isLiteralPattern = !name.contains("*") && name == name.trimmingCharacters(in: .whitespaces)
        return !isPaused && isLiteralPattern
    }

    /// Whether a pause can hold tasks of this name.
    private func affects(_ pause: Pause, _ monitor: Monitor) -> Bool {
        if let pattern = pause.task { return GlobPattern(pattern).matches(name) }
        return pause.queue == nil || pause.queue == monitor.catalog.description(of: name)?.queue
    }

    private func summary(_ monitor: Monitor, _ held: HeldCounts) async throws -> String {
        let workers = monitor.catalog.workers(of: name)
        let celeryWorkers = workers.count { monitor.fleet.worker($0)?.isChard == false }

        var sentences: [String] = []
        if !workers.isEmpty {
            sentences.append("Registered on \(Format.number(workers.count, "online worker")).")
        } else if try await monitor.history.knows(name: name) {
            sentences.append("No online worker has reported that it has this task.")
        } else {
            sentences.append("Neither a worker nor the history has reported a task with this name.")
        }

        if celeryWorkers > 0 {
            let subject = Format.number(
                celeryWorkers,
                "is a Celery worker, which ignores",
                "are Celery workers, which ignore"
            )
            sentences.append("\(subject) pauses and concurrency limits.")
        }

        let parked = held.lines.filter { $0.task == name && $0.reason != .worker }.reduce(0) { $0 + $1.count }
        if parked > 0 { sentences.append("\(Format.number(parked, "task is", "tasks are")) waiting for a limit.") }
        return sentences.joined(separator: " ")
    }

    /// - Parameter seconds: How much of the range the history covers.
    private func figures(_ totals: TaskNameTotals, seconds: Double) -> [Figure] {
        let bucket = totals.bucket
        let attempts = totals.attempts
        let usage = totals.bucket.usage
        let wait = WaitingTime([bucket])
        let waiting = bucket.queueTime ?? bucket.waiting
        let missingReason = totals.runs == 0 ? "no runs" : "not measured"
        return [
            Figure(
                "Runs",
                Format.count(totals.runs),
                under: "\(Format.rate(Double(totals.runs) / max(1, seconds))), \(range.rawValue)",
                path: tasksPath
            ),
            Figure(
                "Failed",
                Format.count(attempts.failed),
                under: "and \(Format.count(attempts.retried)) retried"
                    + (totals.unfinishedText.map { ", \($0)" } ?? ""),
                kind: attempts.isBad ? "critical" : "",
                path: "\(tasksPath)&state=FAILURE&since=\(range.rawValue)"
            ),
            Figure(
                "Run time p95",
                Format.duration(bucket.runtime?.p95) ?? "–",
                under: bucket.runtime.map { "median \(Format.duration($0.p50))" } ?? missingReason
            ),
            Figure(
                "Waiting p95",
                Format.duration(waiting?.p95) ?? "–",
                under: waiting == nil ? missingReason : wait.scope
            ),
            Figure(
                "CPU per run",
                Format.duration(usage.cpuTimePerRun) ?? "–",
                under: usage.cpuTime.map { "\(Format.duration($0)) in total" } ?? missingReason
            ),
            Figure(
                "Growth per run",
                usage.memoryGrowthPerRun.map(Format.growth) ?? "–",
                under: usage.memoryGrowth.map { "\(Format.growth($0)) in total" } ?? missingReason
            ),
            memoryPeakFigure(usage, missingReason: missingReason),
        ]
    }

    private func memoryPeakFigure(_ usage: UsageTotals, missingReason: String) -> Figure {
        let peak = usage.memoryPeak.map(Format.bytes) ?? "–"
        if let kills = usage.outOfMemory, kills > 0 {
            return Figure("Memory peak", peak, under: "\(Format.count(kills)) out of memory", kind: "critical")
        }
        return Figure(
            "Memory peak",
            peak,
            under: usage.memoryPeak == nil ? missingReason : "of a child process",
            kind: ""
        )
    }

    private func charts(_ history: History, _ usage: UsageTotals, now: Double) async throws -> [ChartModel] {
        let window = await ChartWindow(range, history, now: now)
        let filter = SeriesFilter(name: name)
        let buckets = try await history.series(from: window.from, to: window.to, step: window.step, filter)
        let link = "\(tasksPath)&"
        let since = try await history.listenedSince()
        var charts: [ChartModel] = [
            .throughput(buckets, step: window.step, range, since: since, link: link),
            .latency(buckets, range, link: link),
        ]
        if usage.cpuTime != nil { charts.append(.cpuTime(buckets, link: link)) }
        if usage.memoryGrowth != nil || usage.memoryPeak != nil { charts.append(.memory(buckets, link: link)) }
        return charts
    }
}
