import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Watches how tasks fare, and keeps the findings that name a task, a worker, a version or a queue.
///
/// The headline and the alert rules both read these findings. Finished attempts are counted in memory, and running
/// tasks are read from the history.
final class WorkWatch: Sendable {
    private struct State {
        var counts = RecentAttempts()
        var memory = ChildMemory()
        var unfinished = UnfinishedMessages()
        var activity = QueueStalls.Activity()
        var stalls = QueueStalls()
        var locations = CodeLocations()
        var runtimes = RuntimeCache()
        var names = NameWatch()
        var unlisted: [String] = []
        var running: [RunningTask] = []
        var findings: [Finding] = []
        var isRestored = false
    }

    /// The range of the seconds between two applications of the rules.
    private static let minRuleInterval = 2.0
    private static let maxRuleInterval = 10.0
    /// In a large fleet, the rules must leave the processor to the events. They rest for this many times their cost.
    private static let restFactor = 20.0
    /// The seconds after which the workers' reports are refreshed, while a rule needs them.
    private static let maxReportAge = 20.0
    /// A task is among the `running` ones after this many seconds.
    private static let minRunningSeconds = 4.0
    /// The seconds that a new worker gets to name its tasks before it counts as `unlisted`.
    private static let listingGraceSeconds = 20.0

    /// When the monitor started, in seconds since 1970.
    let began: Double
    private let fleet: Fleet
    private let catalog: TaskCatalog
    private let clock: any EngineClock
    private let state = Mutex(State())

    init(fleet: Fleet, catalog: TaskCatalog, clock: any EngineClock) {
        self.fleet = fleet
        self.catalog = catalog
        self.clock = clock
        began = clock.seconds
    }

    var findings: [Finding] { state.withLock { $0.findings } }

    /// The tasks that have run for some seconds, the oldest first.
    var running: [RunningTask] { state.withLock { $0.running } }

    /// The workers that run tasks which neither their events nor their replies have named.
    var unlisted: [String] { state.withLock { $0.unlisted } }

    /// The workers that have run a task of a matching name in the last minutes.
    func workers(running matches: (String) -> Bool) -> Set<String> {
        Set(state.withLock { $0.counts }.cells.keys.filter { matches($0.name) }.map(\.worker))
    }

    /// Counts a batch of events.
    func observe(_ events: [NamedEvent]) {
        let now = clock.seconds
        // The versions are looked up outside the lock, and once for each worker, even for one that has none.
        var versions: [String: String?] = [:]
        for event in events where event.name != nil && versions[event.hostname] == nil {
            versions[event.hostname] = .some(fleet.worker(event.hostname)?.appVersion)
        }

        state.withLock { state in
            for event in events {
                let version = versions[event.hostname] ?? nil
                state.unfinished.add(event, time: now)
                if event.type == "task-received" {
                    state.activity.add(worker: event.hostname, queue: event.event["queue"]?.stringValue)
                } else if event.type == "task-started", let name = event.name {
                    let worker = TaskEventReading.cut(event.hostname, to: 255)
                    state.counts.addStart(RecentAttempts.Key(name: name, worker: worker, version: version), at: now)
                } else if var attempt = Attempt(event, time: now).map(excused) {
                    attempt.version = version
                    state.counts.add(attempt)
                    state.memory.add(attempt)
                    state.unfinished.add(attempt)
                }
            }
        }
    }

    /// An exception in the task's `throws` is one of its normal results.
    private func excused(_ attempt: Attempt) -> Attempt {
        var attempt = attempt
        if attempt.outcome == .failed, catalog.isExpected(attempt.exception, of: attempt.name) {
            attempt.outcome = .succeeded
        }
        return attempt
    }

    /// Runs until it is cancelled.
    func run(_ monitor: Monitor) async throws {
        try await withThrowingDiscardingTaskGroup { group in
            // Stacks have their own loop, because a worker may take seconds to reply.
            let sampler = StackSampler(monitor: monitor, work: self, fleet: fleet, clock: clock)
            group.addTask { try await sampler.run() }

            var cost = 0.0
            while true {
                let interval = min(max(Self.minRuleInterval, Self.restFactor * cost), Self.maxRuleInterval)
                try await clock.sleep(for: .seconds(interval))
                let start = clock.seconds
                defer { cost = clock.seconds - start }
                let broker = monitor.broker.picture
                let needsReports = !running.isEmpty || broker.hasConsumedBacklog
                let reports = needsReports ? monitor.inspector.known(age: Self.maxReportAge) : monitor.inspector.known
                try await applyRules(monitor, broker: broker, reports: reports)
            }
        }
    }

    /// Applies the rules once. It asks no worker and no broker.
    func applyRules(_ monitor: Monitor, broker: BrokerPicture, reports: [String: WorkerReport]) async throws {
        // Restoring waits for the first heartbeats, which give the restored tasks their versions.
        if !state.withLock({ $0.isRestored }), !monitor.mayNotHaveHeardWorkers { try await restore(monitor.history) }

        let workers = fleet.workers
        let now = clock.seconds
        let isListening = fleet.isListening
        let running = isListening ? try await surveyRunningTasks(on: workers, history: monitor.history, now: now) : []
        let holding = try await monitor.history.workersHoldingDueTasks(among: Set(running.map(\.worker)))
        let rules = monitor.settings.alerts.rules

        let sample = QueueStalls.Sample(
            broker: broker,
            workers: isListening ? workers : [],
            reports: reports,
            running: running,
            limited: rateLimitedQueues(in: broker, catalog: monitor.catalog)
        )
        let stallThreshold = (rules[QueueStalledRule.name] ?? QueueStalledRule.defaults).threshold
        let observed = advance(to: now, sample: sample, stallThreshold: stallThreshold)

        var names = state.withLock { $0.names }
        if isListening { try await names.update(monitor, counts: observed.counts, broker: broker, reports: reports) }

        let stuck = StuckRules(
            running: running,
            reports: reports,
            broker: broker,
            holdingTasks: holding,
            threshold: (rules[TaskStuckRule.name] ?? TaskStuckRule.defaults).threshold,
            now: now
        )
        let failures = FailureRules(counts: observed.counts, workers: workers, usual: names.usual, now: now)
        let unfinished = UnfinishedRules(messages: observed.unfinished, running: running, now: now)
        let findings = Self.combined(
            causes: stuck.findings + failures.findings + unfinished.findings + MemoryRules.findings(observed.memory),
            lost: Finding(lost: try await monitor.lostTasks()),
            ofNames: names.findings,
            stalls: observed.stalls
        )

        let isChanged = state.withLock { state in
            let isChanged = state.findings.map(\.text) != findings.map(\.text)
            state.findings = findings
            state.running = running
            state.names = names
            return isChanged
        }
        if isChanged { monitor.changes.announce(.alerts) }
    }

    /// A copy of what the events have shown, for the rules to read outside the lock.
    private struct Observations {
        var counts: RecentAttempts
        var memory: ChildMemory
        var unfinished: UnfinishedMessages
        var stalls: [Finding]
    }

    /// Drops old counts, and checks for stalled queues with `sample` and the activity since the last call.
    private func advance(to now: Double, sample: QueueStalls.Sample, stallThreshold: Double) -> Observations {
        state.withLock { state in
            state.counts.expire(now: now)
            state.memory.expire(now: now)
            state.unfinished.expire(now: now)

            let activity = exchange(&state.activity, with: QueueStalls.Activity())
            let stalls = state.stalls.update(sample, activity: activity, threshold: stallThreshold, now: now)
            return Observations(
                counts: state.counts,
                memory: state.memory,
                unfinished: state.unfinished,
                stalls: stalls
            )
        }
    }

    /// Joins the findings of all rules, and keeps the first for each alert.
    private static func combined(
        causes: [Finding],
        lost: Finding?,
        ofNames: [Finding],
        stalls: [Finding]
    ) -> [Finding] {
        // A finding about a worker, a version or memory explains the failures of the task name that it links to.
        let explained = Set(causes.filter { $0.example != nil }.map(\.link))
        var all = causes
        if let lost { all.append(lost) }
        all += ofNames.filter { !explained.contains($0.link) }
        all += stalls

        var seenKeys: Set<AlertKey> = []
        return all.filter { finding in
            guard let key = finding.alert else { return true }
            return seenKeys.insert(key).inserted
        }
    }

    /// Counts the tasks that ended just before the monitor started, so that a restart does not turn the headline green.
    private func restore(_ history: History) async throws {
        let tasks = try await history.lastEnded(from: began - (RecentAttempts.periods.last ?? 0), to: began)
        state.withLock { state in
            for var attempt in tasks.compactMap(Attempt.init).map(excused) {
                attempt.version = fleet.worker(attempt.worker)?.appVersion
                state.counts.add(attempt)
                state.unfinished.noteStart(of: attempt.name, at: attempt.time)
            }
            state.isRestored = true
        }
    }

    // MARK: Running tasks

    /// Reads the tasks that have run for some seconds, the oldest first, and records the `unlisted` workers.
    private func surveyRunningTasks(
        on workers: [WorkerStatus],
        history: History,
        now: Double
    ) async throws -> [RunningTask] {
        // A worker that does not report how many tasks it runs may be busy.
        let busy = workers.filter { $0.isAlive && ($0.active ?? 1) > 0 }
        let started = busy.isEmpty ? [:] : Dictionary(grouping: try await history.runningTasks(), by: \.worker)

        let unlisted = busy.filter { started[$0.name] == nil && Self.shouldHaveListedTasks($0, now: now) }
        state.withLock { $0.unlisted = unlisted.map(\.name) }

        let all = busy.flatMap { Self.runningTasks(on: $0, among: started[$0.name] ?? [], now: now) }
        let tasks = all.filter { $0.elapsed >= Self.minRunningSeconds }.sorted { $0.elapsed > $1.elapsed }

        let runtimes = try await loadRuntimes(of: Set(tasks.map(\.name)), from: history, now: now)
        let locations = state.withLock { $0.locations }
        return tasks.map { task in
            var task = task
            task.history = runtimes.usual[task.name]
            task.longest = runtimes.longest[task.name] ?? 0
            task.location = locations.text(of: task.id)
            task.isMoving = locations.isMoving(task.id, now: now)
            return task
        }
    }

    /// Whether a worker has long been counting running tasks, while it is unknown whether it sends their events.
    private static func shouldHaveListedTasks(_ worker: WorkerStatus, now: Double) -> Bool {
        worker.active != nil && worker.areEventsOn == nil && now - worker.heardSince > listingGraceSeconds
    }

    /// - Parameter started: The worker's started tasks according to the history, the oldest first.
    private static func runningTasks(
        on worker: WorkerStatus,
        among started: [History.StartedTask],
        now: Double
    ) -> [RunningTask] {
        // A task that raises `Ignore` sends no final event, so the history may know more than the worker runs.
        started.suffix(worker.active ?? .max).map { task in
            let elapsed: Double = now + worker.drift - task.started
            return RunningTask(id: task.id, name: task.name, worker: worker.name, queue: task.queue, elapsed: elapsed)
        }
    }

    private func loadRuntimes(of names: Set<String>, from history: History, now: Double) async throws -> RuntimeCache {
        let cached = state.withLock { $0.runtimes }
        if cached.covers(names, now: now) { return cached }

        let reloaded = try await cached.reloaded(for: names, from: history, now: now)
        state.withLock { $0.runtimes = reloaded }
        return reloaded
    }

    /// The queues with a recent task that has a rate limit, which can leave their workers idle for any time.
    private func rateLimitedQueues(in broker: BrokerPicture, catalog: TaskCatalog) -> Set<String> {
        guard broker.hasConsumedBacklog else { return [] }
        let names = Set(state.withLock { $0.counts }.cells.keys.map(\.name))
        let limited = names.compactMap { catalog.description(of: $0) }.filter { task in
            guard let rateLimit = task.options["rate_limit"] else { return false }
            return !rateLimit.isNull
        }
        return Set(limited.compactMap(\.queue))
    }

    /// Records the line that a task is running, and forgets those of tasks that have ended.
    func note(location: String, of id: String) {
        let now = clock.seconds
        state.withLock { state in
            let runningIDs = Set(state.running.map(\.id))
            state.locations.removeAll(except: runningIDs)
            state.locations.record(location, of: id, now: now)
        }
    }
}

extension BrokerPicture {
    /// Whether tasks wait in any queue that has a consumer.
    fileprivate var hasConsumedBacklog: Bool { queues.contains { $0.ready > 0 && $0.consumers > 0 } }
}
