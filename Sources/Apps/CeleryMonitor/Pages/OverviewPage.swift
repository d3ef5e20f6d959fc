import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import ChardRedisBroker

/// The whole at a glance: whether the system is well, and if not, where to look.
struct OverviewPage: Page {
    struct Model: Sendable {
        var verdict: Verdict
        var dependencies: [DependencyRow]
        var figures: [Figure]
        var ranges: [TimeRange.Choice]
        var charts: [ChartModel]
        var changes: Changes?
        var queues: [QueueLine]
        var queueNote: String?
        var knowsQueues: Bool
        var slowest: [NameLine]
        var workers: [WorkerLine]
        var failures: [FailureRow]
        var failureNote: String
        var range: String
        var canOperate: Bool
        var queueChoices: [String]
    }

    struct QueueLine: Sendable {
        var queueName: String
        var path: String
        var outlook: String?
        var ready: String
        /// By a pause or a concurrency limit.
        var held: String
        var unacknowledged: String
        var consumers: String
        var spark: String
        var isBad: Bool
    }

    /// A task's name with its figures.
    struct NameLine: Sendable {
        var taskName: String
        var path: String
        var runs: String
        var failed: String
        var failedPath: String
        var share: String
        var isBad: Bool
        var p95: String
    }

    static let path = "/"
    static let template = "overview"
    static let section: Section? = .overview

    private let range: TimeRange
    private let canOperate: Bool

    /// Failures that are grouped, the newest, and groups that are shown.
    private static let (maxFailures, mostGroups) = (2000, 8)

    init(_ request: PageRequest) throws(PageError) {
        range = TimeRange(request)
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.workers, .tasks, .queues, .alerts, .every(seconds: 5)] }

    func title(_ model: Model) -> String { model.verdict.verdictTitle }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let window = await ChartWindow(range, monitor.history, now: now)
        let (from, to) = (window.from, window.to)
        let buckets = try await monitor.history.series(from: from, to: to, step: window.step)
        let depths = try await monitor.history.depths(from: from, to: to, step: window.step, queue: nil)
            .filter { !QueueNaming.isInternal($0.queue) }
        let failures = try await monitor.history.newestFailures(of: range, most: Self.maxFailures, now: now)
        // Workers that shut down or were lost long ago have been replaced.
        let workers = monitor.fleet.workers
            .filter { $0.isAlive || !$0.isOffline && now - $0.lastHeard < WorkerLostRule.memory }
        let slow = try await monitor.history.slowWorkers(lately: now, among: workers)
        let (busy, isDeaf) = (monitor.busySoloWorkers, monitor.cannotHearWorkers)
        let troubled = workers.filter { !isDeaf && !busy.contains($0.name) }
            .filter { !$0.isAlive || slow[$0.name] != nil || $0.drift.magnitude > 5 }
            .sorted { one, other in
                if one.isAlive != other.isAlive { return !one.isAlive }
                return slow[one.name]?.factor ?? 0 > slow[other.name]?.factor ?? 0
            }
        let bounds = range.bounds(now: now)
        let totals = try await monitor.history.totals(from: bounds.from, to: bounds.to, step: range.step)
        let expected = await monitor.expectedFailures(among: totals, from: bounds.from)
        var verdict = await monitor.verdict(now: now)
        if !canOperate { verdict.verdictFix = nil }
        return Model(
            verdict: verdict,
            dependencies: monitor.dependencies.all.map { DependencyRow($0, now: now) },
            figures: try await figures(monitor, buckets, workers, expected: expected.values.reduce(0, +), now),
            ranges: range.choices(),
            charts: [
                .throughput(buckets, step: window.step, range, since: try await monitor.history.listenedSince()),
                .latency(buckets, range),
                .depths(depths, times: window.times, step: window.step, range),
            ],
            changes: try await Changes(monitor, range, now: now),
            queues: queues(monitor, depths),
            queueNote: monitor.broker.picture.problem,
            knowsQueues: !monitor.broker.picture.queues.isEmpty,
            slowest: names(totals, expected: expected),
            workers: troubled.prefix(8).map { worker in
                var line = WorkerLine(worker, nil, now: now)
                line.tell(nil, slow[worker.name])
                return line
            },
            failures: failures.prefix(Self.mostGroups).map { FailureRow($0, span: range.rawValue, now: now) },
            failureNote: FailureRow.summary(failures, most: Self.maxFailures, range),
            range: range.words,
            canOperate: canOperate,
            queueChoices: monitor.inspector.servedQueues
        )
    }

    private func figures(
        _ monitor: Monitor,
        _ buckets: [SeriesBucket],
        _ workers: [WorkerStatus],
        expected: Int,
        _ now: Double
    ) async throws -> [Figure] {
        // The counts of 10 seconds are the finest; the last of them is not over yet.
        let since = (now / 10).rounded(.down) * 10 - 50
        let minute = try await monitor.history.series(from: since, to: now, step: 10)
        let ended = minute.reduce(0) { $0 + $1.succeeded + $1.failed }
        let failed = max(0, buckets.reduce(0) { $0 + $1.failed } - expected)
        let all = buckets.reduce(0) { $0 + $1.succeeded + $1.failed }
        let share = all == 0 ? 0 : Double(failed) / Double(all)
        let retried = buckets.reduce(0) { $0 + $1.retried }
        let retries = retried == 0 ? "" : "\(Format.number(retried, "retry", "retries")), "
        let excused = expected == 0 ? "" : "\(Format.count(expected)) more expected, "
        let newest = buckets.last { $0.runtime != nil }
        let waited = WaitingTime.text(withBroker: newest?.queueTime?.p95, inWorker: newest?.waiting?.p95)
        let alive = workers.count(where: \.isAlive) + monitor.busySoloWorkers.count
        let picture = monitor.broker.picture
        let queues = picture.queues.filter { !QueueNaming.isInternal($0.name) }
        let ready = queues.reduce(0) { $0 + $1.ready }
        let unacknowledged = queues.reduce(picture.redis?.heldByOthers ?? 0) { $0 + $1.unacknowledged }
        let oldest = queues.compactMap(\.oldest).min()
        let isBrokerKnown = picture.time > 0
        let parked = picture.queues.filter { QueueNaming.isWaitingRoom($0.name) && !$0.isBacklog }.reduce(0) { $0 + $1.ready }
        return [
            Figure("Throughput", Format.rate(Double(ended) / max(1, now - since)), under: "finished, last minute"),
            Figure(
                "Failures",
                all == 0 ? "–" : Format.percent(share),
                under: "\(Format.count(failed)) of \(Format.count(all)), \(excused)\(retries)\(range.rawValue)",
                kind: share > 0.05 ? "critical" : share > 0.01 ? "warning" : "",
                path: "/tasks?state=FAILURE"
            ),
            Figure(
                "Run time p95",
                newest?.runtime.map { Format.duration($0.p95) } ?? "–",
                under: newest == nil
                    ? "no tasks have run" : waited.map { "waited \($0)" } ?? "latest"
            ),
            Figure(
                "Messages in queues",
                isBrokerKnown ? Format.count(ready + unacknowledged + parked) : "–",
                under: !isBrokerKnown
                    ? "no broker data"
                    : parked > 0
                        ? "\(Format.count(parked)) held"
                        : oldest.map { "oldest \(Format.duration(max(0, now - $0)))" }
                            ?? "\(Format.count(ready)) ready",
                path: "/queues"
            ),
            monitor.cannotHearWorkers
                ? Figure("Workers online", "–", under: "unknown", path: "/workers")
                : Figure(
                    "Workers online",
                    Format.count(alive),
                    under: "of \(Format.count(workers.count)), "
                        + "\(Format.number(workers.filter(\.isAlive).compactMap(\.active).reduce(0, +), "task")) running",
                    kind: alive == 0 ? "critical" : alive < workers.count ? "warning" : "",
                    path: "/workers"
                ),
        ]
    }

    private func queues(_ monitor: Monitor, _ depths: [QueueSample]) -> [QueueLine] {
        let held = monitor.holds.current
        // The held tasks of a paused queue are its ready ones.
        func depth(_ queue: QueuePicture) -> Int {
            let parked = held[queue.name].waitingForLimit + (queue.isPaused ? 0 : held[queue.name].paused)
            return queue.ready + queue.unacknowledged + parked
        }
        var lines: [String: [Double?]] = [:]
        for sample in depths {
            lines[sample.queue, default: []].append(Double(sample.ready + (sample.unacknowledged ?? 0)))
        }
        let peaks = lines.mapValues { $0.compactMap(\.self).max() ?? 0 }
        func peak(_ queue: QueuePicture) -> Double { queue.isDeadLetters ? 0 : peaks[queue.name] ?? 0 }
        return monitor.broker.picture.queues
            .filter { !QueueNaming.isInternal($0.name) && (depth($0) > 0 || peak($0) > 0) }
            .sorted { (depth($0), peak($0), $1.name) > (depth($1), peak($1), $0.name) }
            .prefix(8)
            .map { queue in
                let isBad = queue.ready > 0 && queue.hasNoConsumer && !queue.isPaused
                return QueueLine(
                    queueName: queue.name,
                    path: "/queues/\(Format.path(queue.name))",
                    outlook: queue.backlog?.text,
                    ready: Format.count(queue.ready),
                    held: Format.count(held[queue.name].paused + held[queue.name].waitingForLimit),
                    unacknowledged: queue.unacknowledgedText,
                    consumers: queue.consumersText,
                    spark: Sparkline.svg(lines[queue.name] ?? [], label: "depth of \(queue.name), \(range.words)"),
                    isBad: isBad
                )
            }
    }

    /// The names that failed most, then those that took longest.
    private func names(_ totals: [(name: String, bucket: SeriesBucket)], expected: [String: Int]) -> [NameLine] {
        totals.prefix(8).map { name, bucket in
            let ended = bucket.succeeded + bucket.failed
            let share = ended == 0 ? 0 : Double(bucket.failed) / Double(ended)
            let query = Format.query(name)
            return NameLine(
                taskName: name,
                path: TaskNamePage.link(name),
                runs: Format.count(ended),
                failed: Format.count(bucket.failed),
                failedPath: "/tasks?state=FAILURE&name=\(query)",
                share: Format.percent(share),
                isBad: (bucket.failed - expected[name, default: 0]) * 20 > ended,
                p95: bucket.runtime.map { Format.duration($0.p95) } ?? "–"
            )
        }
    }
}
