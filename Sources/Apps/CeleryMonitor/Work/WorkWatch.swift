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
        /// Where each long task is in the app's code, by task ID.
        var locations: [String: CodeLocation] = [:]
        var runtimes = Runtimes()
        var names = NameWatch()
        var unlisted: [String] = []
        var running: [RunningTask] = []
        var findings: [Finding] = []
        var isRestored = false
    }

    private struct CodeLocation {
        var text: String
        /// When the task was last seen to reach another line, or nil if it has not.
        var moved: Double?
    }

    /// A cache of the earlier run times of the running tasks' names.
    private struct Runtimes {
        var names: Set<String> = []
        var usual: [String: SeriesBucket] = [:]
        var longest: [String: Double] = [:]
        var time = -Double.infinity
    }

    /// The seconds for which `Runtimes` is reused.
    private static let runtimesLifetime = 15.0
    /// The seconds between two requests for a long task's stack. Tasks that have run for less are not looked at.
    private static let stackInterval = 10.0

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
            group.addTask { try await self.followStacks(monitor) }
            var cost = 0.0
            while true {
                // In a large fleet, the rules must leave the processor to the events.
                try await clock.sleep(for: .seconds(min(max(2, 20 * cost), 10)))
                let start = clock.seconds
                defer { cost = clock.seconds - start }
                let broker = monitor.broker.picture
                let needsReports = !running.isEmpty || broker.queues.contains { $0.ready > 0 && $0.consumers > 0 }
                let reports = needsReports ? monitor.inspector.known(age: 20) : monitor.inspector.known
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
        let running = isListening ? try await runningTasks(monitor.history, workers, now) : []
        let holding = try await monitor.history.workersHoldingDueTasks(among: Set(running.map(\.worker)))
        let rules = monitor.settings.alerts.rules

        let sample = QueueStalls.Sample(
            broker: broker,
            workers: isListening ? workers : [],
            reports: reports,
            running: running,
            activity: QueueStalls.Activity(),
            limited: rateLimitedQueues(monitor, broker)
        )
        let stallThreshold = (rules[QueueStalledRule.name] ?? QueueStalledRule.defaults).threshold
        let observed = advance(to: now, sample: sample, stallThreshold: stallThreshold)

        var names = state.withLock { $0.names }
        if isListening { try await names.update(monitor, observed.counts, broker, reports) }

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

            var sample = sample
            sample.activity = exchange(&state.activity, with: QueueStalls.Activity())
            let stalls = state.stalls.update(sample, threshold: stallThreshold, now: now)
            return Observations(
                counts: state.counts,
                memory: state.memory,
                unfinished: state.unfinished,
                stalls: stalls
            )
        }
    }

    /// Joins the findings of all rules, and keeps the first for each alert.
    private static func combined(causes: [Finding], lost: Finding?, ofNames: [Finding], stalls: [Finding]) -> [Finding]
    {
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

    /// The tasks that have run for at least four seconds, the oldest first. This also updates `unlisted`.
    private func runningTasks(
        _ history: History,
        _ workers: [WorkerStatus],
        _ now: Double
    ) async throws -> [RunningTask] {
        let busy = workers.filter { $0.isAlive && ($0.active ?? 1) > 0 }
        let started = busy.isEmpty ? [:] : Dictionary(grouping: try await history.runningTasks(), by: \.worker)
        let unlisted = busy.filter { started[$0.name] == nil && $0.areEventsOn == nil && now - $0.heardSince > 20 }
        state.withLock { $0.unlisted = unlisted.filter { $0.active != nil }.map(\.name) }

        let tasks = busy.flatMap { worker -> [RunningTask] in
            // A task that raises `Ignore` sends no final event, so the history may know more than the worker runs.
            (started[worker.name] ?? []).suffix(worker.active ?? .max).map { task in
                let elapsed: Double = now + worker.drift - task.started
                return RunningTask(
                    id: task.id,
                    name: task.name,
                    worker: worker.name,
                    queue: task.queue,
                    elapsed: elapsed
                )
            }
        }.filter { $0.elapsed >= 4 }

        let runtimes = try await runtimes(of: Set(tasks.map(\.name)), history, now)
        let locations = state.withLock { $0.locations }
        return tasks.sorted { $0.elapsed > $1.elapsed }.map { task in
            var task = task
            task.history = runtimes.usual[task.name]
            task.longest = runtimes.longest[task.name] ?? 0
            task.location = locations[task.id]?.text
            task.isMoving = locations[task.id]?.moved.map { now - $0 < 60 } ?? false
            return task
        }
    }

    private func runtimes(of names: Set<String>, _ history: History, _ now: Double) async throws -> Runtimes {
        let cached = state.withLock { $0.runtimes }
        let isFresh = now - cached.time < Self.runtimesLifetime
        if names.isEmpty || (isFresh && names.isSubset(of: cached.names)) { return cached }

        let totals = try await history.totals(only: Array(names), from: now - 86_400, to: now + 1, step: 3600)
        let new = Runtimes(
            names: names,
            usual: Dictionary(totals.map { ($0.name, $0.bucket) }) { _, last in last },
            longest: isFresh ? cached.longest : try await history.longestRuns(),
            time: isFresh ? cached.time : now
        )
        state.withLock { $0.runtimes = new }
        return new
    }

    /// The queues with a recent task that has a rate limit, which can leave their workers idle for any time.
    private func rateLimitedQueues(_ monitor: Monitor, _ broker: BrokerPicture) -> Set<String> {
        guard broker.queues.contains(where: { $0.ready > 0 && $0.consumers > 0 }) else { return [] }
        let names = Set(state.withLock { $0.counts }.cells.keys.map(\.name))
        let limited = names.compactMap { monitor.catalog.description(of: $0) }
            .filter { $0.options["rate_limit"]?.isNull == false }
        return Set(limited.compactMap(\.queue))
    }

    // MARK: Stacks

    /// Asks where the oldest suspicious task of each name is, for a few names.
    private func followStacks(_ monitor: Monitor) async throws {
        while true {
            try await clock.sleep(for: .seconds(Self.stackInterval))
            var names: Set<String> = []
            let tasks = running.filter { task in
                task.elapsed >= Self.stackInterval && (task.isOverdue || !task.hasPrecedent)
                    && fleet.worker(task.worker)?.isChard == true && names.insert(task.name).inserted
            }
            for task in tasks.prefix(5) {
                guard let frame = await monitor.stacks.of(task.id, on: task.worker)?.culprit else { continue }
                let file = frame.file.split(separator: "/").suffix(2).joined(separator: "/")
                let line = frame.line.map { ":\($0)" } ?? ""
                note(location: Format.short("\(file)\(line) in \(frame.function)", 120), of: task.id)
            }
        }
    }

    /// Records the line that a task is running, and forgets those of tasks that have ended.
    func note(location: String, of id: String) {
        let now = clock.seconds
        state.withLock { state in
            let ids = Set(state.running.map(\.id))
            state.locations = state.locations.filter { ids.contains($0.key) }

            var entry = state.locations[id] ?? CodeLocation(text: location)
            if entry.text != location { entry = CodeLocation(text: location, moved: now) }
            state.locations[id] = entry
        }
    }
}
