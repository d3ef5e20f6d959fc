import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// Decides when to ask each worker for its running and waiting tasks, and asks it.
struct WorkerPoller: Sendable {
    /// The remote control commands that a poll sends.
    enum Command: String, Sendable {
        case active
        case reserved
        case scheduled
        case stats
        case enableEvents = "enable_events"
    }

    /// Sends a command to these workers, and returns their replies by worker.
    typealias Send = @Sendable (_ command: Command, _ workers: [String]) async throws -> CeleryMap

    private struct LastPoll: Sendable {
        /// Seconds since 1970.
        var time: Double
        /// The value of `observedSince` when the worker last had its turn to list its waiting tasks, or nil if it has
        /// had none.
        var listedFor: Double?
    }

    /// The seconds between two polls of a worker whose heartbeat contradicts the history.
    private static let mismatchInterval = 10.0
    /// The seconds between two polls of any other worker that has running tasks.
    private static let busyInterval = 60.0
    private static let maxWorkersAtOnce = 50

    private let monitor: Monitor
    private let send: Send
    private var lastPolls: [String: LastPoll] = [:]

    init(_ monitor: Monitor, send: @escaping Send) {
        self.monitor = monitor
        self.send = send
    }

    /// Makes a poller that sends its commands through the monitor's broker.
    init(_ monitor: Monitor) {
        self.init(monitor) { command, workers in
            let inspect = monitor.celery.inspect(workers, timeout: Inspector.patience)
            switch command {
            case .active: return try await inspect.active(safe: true)
            case .scheduled: return try await inspect(command.rawValue, arguments: ["own": true])
            case .reserved, .stats, .enableEvents: return try await inspect(command.rawValue, arguments: [:])
            }
        }
    }

    /// Asks the workers that are due for their tasks. Returns nil if none is due.
    mutating func pollDueWorkers() async throws -> [WorkerListing]? {
        guard monitor.history.isWriter, monitor.fleet.isListening else { return nil }
        let now = monitor.now
        let runningCounts = try await monitor.history.runningWork(now: monitor.now).mapValues(\.tasks)

        let workers = knownWorkers(runningCounts: runningCounts)
        lastPolls = lastPolls.filter { workers.contains($0.key) }

        let due = dueWorkers(among: workers, runningCounts: runningCounts, now: now)
        guard !due.isEmpty else { return nil }
        for worker in due { lastPolls[worker, default: LastPoll(time: now)].time = now }
        return try await poll(due, now: now)
    }

    // MARK: Choosing the workers

    private func knownWorkers(runningCounts: [String: Int]) -> Set<String> {
        // Workers without heartbeats are known only from their replies and their tasks.
        let online = monitor.fleet.workers.filter(\.isAlive).map(\.name)
        return Set(online).union(monitor.quietWorkers).union(runningCounts.keys)
    }

    /// The workers to poll now, starting with those that were polled longest ago.
    ///
    /// - Parameter runningCounts: How many tasks each worker runs, according to the history.
    private func dueWorkers(among workers: Set<String>, runningCounts: [String: Int], now: Double) -> [String] {
        let due = workers.filter { isDue($0, runningCount: runningCounts[$0] ?? 0, now: now) }
        let oldestFirst = due.sorted { (lastPolls[$0]?.time ?? 0) < (lastPolls[$1]?.time ?? 0) }
        return Array(oldestFirst.prefix(Self.maxWorkersAtOnce))
    }

    private func isDue(_ worker: String, runningCount: Int, now: Double) -> Bool {
        guard let last = lastPolls[worker], last.time >= observedSince(worker) else { return true }
        let elapsed = now - last.time
        guard monitor.fleet.worker(worker)?.active == runningCount else { return elapsed >= Self.mismatchInterval }
        return runningCount != 0 && elapsed >= Self.busyInterval
    }

    /// Since when the monitor has received all of a worker's events.
    private func observedSince(_ worker: String) -> Double {
        max(monitor.fleet.worker(worker)?.heardSince ?? 0, monitor.fleet.gapEnd)
    }

    // MARK: Sending the commands

    private mutating func poll(_ workers: [String], now: Double) async throws -> [WorkerListing] {
        var replies = WorkerListing.Replies()
        if monitor.inspector.refusal == nil { replies.active = try await send(.active, workers) }

        // The lists of waiting tasks can be long, so a worker sends them only once after each gap in its events.
        let unlisted = workers.filter { replies.active[$0] != nil && lastPolls[$0]?.listedFor != observedSince($0) }
        if !unlisted.isEmpty { try await requestWaitingTasks(from: unlisted, into: &replies) }

        return workers.map { worker in
            let time = now + (monitor.fleet.worker(worker)?.drift ?? 0)
            return monitor.readListing(of: worker, from: replies, at: time)
        }
    }

    /// Asks those workers for their waiting tasks that can afford to list them.
    ///
    /// Later changes are known only from the workers' events, so these are turned on first.
    private mutating func requestWaitingTasks(
        from workers: [String],
        into replies: inout WorkerListing.Replies
    ) async throws {
        if monitor.settings.enablesEvents { _ = try await send(.enableEvents, workers) }

        let stats = try await send(.stats, workers)
        for worker in stats.keys {
            let since = observedSince(worker)
            lastPolls[worker]?.listedFor = since
        }

        let withinLimit = workers.filter { worker in
            guard let workerStats = stats[worker]?.mapValue else { return false }
            return !WaitingListLimit.isExceeded(stats: workerStats)
        }
        guard !withinLimit.isEmpty else { return }
        replies.reserved = try await send(.reserved, withinLimit)
        replies.scheduled = try await send(.scheduled, withinLimit)
    }
}
