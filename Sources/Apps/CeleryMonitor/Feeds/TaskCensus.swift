import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// Reads running and waiting tasks from the workers and the broker, because events can be missed.
struct TaskCensus: Sendable {
    /// The replies of these workers to a command, by worker.
    typealias Ask = @Sendable (_ command: String, _ workers: [String]) async throws -> CeleryMap

    /// The seconds between two requests to a worker whose heartbeat contradicts the history.
    private static let doubtInterval = 10.0
    /// The seconds between two requests to any other worker that has running tasks.
    private static let interval = 60.0
    private static let maxWorkersAtOnce = 50

    private let monitor: Monitor
    private let ask: Ask
    private struct LastRequest: Sendable {
        var time: Double
        /// The `observedSince` for which the worker has listed its waiting tasks.
        var listedFor: Double?
    }

    /// The last request to each worker.
    private var asked: [String: LastRequest] = [:]
    /// An earlier snapshot of the queues, and when to check it. By then, the events of the tasks that had left the
    /// queues have arrived.
    private var earlier: (snapshot: BrokerPicture, due: Double)?

    init(_ monitor: Monitor, ask: Ask? = nil) {
        self.monitor = monitor
        self.ask =
            ask ?? { command, workers in
                let inspect = monitor.celery.inspect(workers, timeout: Inspector.patience)
                switch command {
                case "active": return try await inspect.active(safe: true)
                case "scheduled": return try await inspect(command, arguments: ["own": true])
                default: return try await inspect(command, arguments: [:])
                }
            }
    }

    /// Whether a worker holds too many waiting tasks to be asked for them.
    ///
    /// Celery's workers list waiting tasks with their whole arguments, which can exhaust their memory. Their prefetch
    /// count includes the tasks with an ETA. A small process cannot hold large arguments, so it may list more.
    static func holdsTooMany(stats: CeleryMap) -> Bool {
        guard stats["chard"] == nil else { return false }
        let residentKilobytes = stats["rusage"]?["maxrss"]?.intValue ?? .max
        let concurrency = stats["pool"]?["max-concurrency"]?.intValue ?? 0
        let slots = residentKilobytes < 256 * 1024 ? min(max(concurrency, 0), 100) : 0
        let maxListed = 128 + 4 * slots
        return !(1...maxListed).contains(stats["prefetch_count"]?.intValue ?? 0)
    }

    func run() async throws {
        var census = self
        while true {
            try await monitor.celery.clock.sleep(for: .seconds(1))
            do {
                if let replies = try await census.askWorkers() {
                    // Events that were sent before the replies get time to arrive.
                    try await monitor.celery.clock.sleep(for: .seconds(2))
                    try await census.record(replies)
                }
                try await census.checkQueues(monitor.broker.picture)
            } catch {
                monitor.logger.debug("cannot check running and waiting tasks: \(error)")
            }
        }
    }

    // MARK: Workers

    /// The tasks that one worker has listed.
    struct Reply: Sendable {
        var worker: String
        /// When the worker was asked, by its own clock.
        var time: Double
        /// The worker's tasks, or nil if it has not listed its running ones.
        var tasks: [TaskRecord]?
    }

    /// Asks the workers that are due for their tasks. Returns nil if none is due.
    mutating func askWorkers() async throws -> [Reply]? {
        guard monitor.history.isWriter, monitor.fleet.isListening else { return nil }
        let now = monitor.now
        let running = try await monitor.history.runningWork(now: monitor.now)
        let due = dueWorkers(runningCounts: running.mapValues(\.tasks), now: now)
        guard !due.isEmpty else { return nil }
        for name in due { asked[name] = LastRequest(time: now, listedFor: asked[name]?.listedFor) }

        let active = monitor.inspector.refusal == nil ? try await ask("active", due) : [:]
        let listing = try await workersToListWaitingTasks(among: due.filter { active[$0] != nil })
        let reserved = listing.isEmpty ? [:] : try await ask("reserved", listing)
        let scheduled = listing.isEmpty ? [:] : try await ask("scheduled", listing)

        let lists = [("scheduled", scheduled), ("reserved", reserved), ("active", active)]
        return due.map { name in
            let time = now + (monitor.fleet.worker(name)?.drift ?? 0)
            let tasks = lists.flatMap { state, replies in
                (Inspector.list(replies[name]) ?? []).compactMap { task($0, state, on: name, at: time) }
            }
            return Reply(worker: name, time: time, tasks: active[name]?.arrayValue == nil ? nil : tasks)
        }
    }

    /// The workers to ask now, starting with those that were asked longest ago. Workers that are gone are forgotten.
    ///
    /// - Parameter runningCounts: How many tasks each worker runs, according to the history.
    private mutating func dueWorkers(runningCounts: [String: Int], now: Double) -> [String] {
        // Workers without heartbeats are known only from their replies and their tasks.
        let online = monitor.fleet.workers.filter(\.isAlive).map(\.name)
        let names = Set(online).union(monitor.quietWorkers).union(runningCounts.keys)
        asked = asked.filter { names.contains($0.key) }

        let due = names.filter { isDue($0, runningCount: runningCounts[$0] ?? 0, now: now) }
            .sorted { (asked[$0]?.time ?? 0) < (asked[$1]?.time ?? 0) }
        return Array(due.prefix(Self.maxWorkersAtOnce))
    }

    private func isDue(_ worker: String, runningCount: Int, now: Double) -> Bool {
        guard let last = asked[worker], last.time >= observedSince(worker) else { return true }
        let elapsed = now - last.time
        guard monitor.fleet.worker(worker)?.active == runningCount else { return elapsed >= Self.doubtInterval }
        return runningCount != 0 && elapsed >= Self.interval
    }

    /// Since when the monitor has received all of a worker's events.
    private func observedSince(_ worker: String) -> Double {
        max(monitor.fleet.worker(worker)?.heardSince ?? 0, monitor.fleet.gapEnd)
    }

    /// The lists of waiting tasks can be long, so a worker sends them only once after each gap. Its events cover the
    /// rest, so this also turns them on.
    private mutating func workersToListWaitingTasks(among workers: [String]) async throws -> [String] {
        let unlisted = workers.filter { asked[$0]?.listedFor != observedSince($0) }
        guard !unlisted.isEmpty else { return [] }

        if monitor.settings.enablesEvents { _ = try await ask("enable_events", unlisted) }
        let stats = try await ask("stats", unlisted)
        for name in stats.keys {
            let since = observedSince(name)
            asked[name]?.listedFor = since
        }
        return unlisted.filter { stats[$0]?.mapValue.map(Self.holdsTooMany) == false }
    }

    /// Makes a redacted record from one entry of a worker's list.
    private func task(_ item: CeleryValue, _ state: String, on worker: String, at time: Double) -> TaskRecord? {
        guard var info = (item["request"] ?? item).mapValue, let id = info["id"]?.stringValue, id.utf8.count <= 255
        else { return nil }

        let args = info["args"] ?? .null
        let kwargs = info["kwargs"] ?? .null
        if args.stringValue == nil {
            // Real arguments are not stored, because their sender may have masked them with `argsrepr`.
            let redaction = monitor.redaction.hidingSecrets(args: args, kwargs: kwargs, of: info["type"]?.stringValue)
            monitor.secrets.remember(redaction.values, of: id)
            info["args"] = nil
            info["kwargs"] = nil
        } else {
            info["uuid"] = .string(id)
            let maxText = monitor.settings.history.maxText
            info = monitor.secrets.removed(from: [info], by: monitor.redaction, maxText: maxText)[0]
        }

        var task = TaskRecord(
            held: .init(state: state, info: .map(info)),
            by: worker,
            id: id,
            monitor.redaction,
            now: time
        )
        task.eta = item["eta"]?.stringValue.map { TaskEventReading.cut($0, to: 255) }
        return task
    }

    /// Corrects the history by the workers' replies.
    func record(_ replies: [Reply]) async throws {
        guard monitor.fleet.isListening else { return }
        for reply in replies { try await record(reply) }
        monitor.changes.announce(.tasks)
    }

    private func record(_ reply: Reply) async throws {
        try await monitor.markLostTasks(of: reply.worker)
        let worker = monitor.fleet.worker(reply.worker)
        guard let tasks = reply.tasks, worker?.isOffline != true else {
            if worker?.isAlive != true {
                try await monitor.history.loseSight(of: reply.worker, before: reply.time, now: monitor.now)
            }
            return
        }

        // The events of a task that has just started are more exact.
        let cutoff = reply.time - 1
        try await monitor.history.confirm(tasks.filter { ($0.started ?? 0) < cutoff })

        // Of processes that share a name, only one has replied.
        if worker?.isShared == true { return }
        // The reply may be from a new process, whose start would show that the missing tasks are lost.
        if monitor.fleet.isBehind(reply.worker, at: reply.time) { return }

        // Without events, nothing would report the end of the waiting tasks that the worker once listed.
        let hasEvents = worker?.areEventsOn != false
        try await monitor.history.loseSight(
            of: reply.worker,
            before: cutoff,
            startedOnly: hasEvents,
            except: tasks.map(\.id)
        )
    }

    // MARK: Queues

    /// Orphans the tasks that the previous snapshot has no room for, and keeps this snapshot for the next check.
    mutating func checkQueues(_ broker: BrokerPicture) async throws {
        guard monitor.history.isWriter, monitor.fleet.isListening, broker.isCurrent else {
            earlier = nil
            return
        }
        guard monitor.now >= (earlier?.due ?? 0) else { return }

        let began = monitor.now
        if let snapshot = earlier?.snapshot {
            // RabbitMQ's counts lag by some seconds.
            let count = try await monitor.history.loseSight(
                outside: queues(in: snapshot),
                at: snapshot.time - 10,
                gapEnd: monitor.fleet.gapEnd
            )
            if count > 0 { monitor.changes.announce(.tasks) }
        }

        // A long backlog takes long to read, so the checks are spaced to take at most about 5% of the time.
        earlier = (snapshot: broker, due: monitor.now + max(5, 20 * (monitor.now - began)))
    }

    private func queues(in snapshot: BrokerPicture) -> History.Queues {
        let held = monitor.holds.current
        var queues = History.Queues()
        queues.exempt = Set(monitor.catalog.descriptions.filter { $0.flow["debounce"] != nil }.map(\.name))
        for queue in snapshot.queues {
            let size = queue.knowsReady ? queue.ready + queue.unacknowledged + held[queue.name].total : .max
            queues.sizes[queue.name] = size
            if size == 0, queue.knowsUnacknowledged { queues.empty.insert(queue.name) }
        }
        return queues
    }
}
