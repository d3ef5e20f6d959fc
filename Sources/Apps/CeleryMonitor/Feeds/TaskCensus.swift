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

    /// Seconds between two requests to a worker: if its heartbeat contradicts the history, and otherwise.
    private static let (doubtInterval, interval) = (10.0, 60.0)
    private static let maxWorkersAtOnce = 50

    private let monitor: Monitor
    private let ask: Ask
    /// By worker: when it was last asked, and the `heardSince` for which it has listed its waiting tasks.
    private var asked: [String: (time: Double, listed: Double?)] = [:]
    /// The queues at an earlier time, so that the events of what has left them since have arrived.
    private var earlier: (picture: BrokerPicture, due: Double)?

    init(_ monitor: Monitor, ask: Ask? = nil) {
        self.monitor = monitor
        self.ask =
            ask ?? { command, workers in
                let inspect = monitor.celery.inspect(workers, timeout: Inspector.patience)
                if command == "active" { return try await inspect.active(safe: true) }
                return try await inspect(command, arguments: command == "scheduled" ? ["own": true] : [:])
            }
    }

    /// Celery's workers list waiting tasks with their whole arguments, which can exhaust their memory. Their
    /// prefetch count includes the tasks with an ETA. A small process cannot hold large arguments, so it may list more.
    static func holdsTooMany(stats: CeleryMap) -> Bool {
        let isSmall = stats["rusage"]?["maxrss"]?.intValue ?? .max < 256 * 1024
        let slots = isSmall ? min(max(stats["pool"]?["max-concurrency"]?.intValue ?? 0, 0), 100) : 0
        return stats["chard"] == nil && !(1...128 + 4 * slots).contains(stats["prefetch_count"]?.intValue ?? 0)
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

    struct Reply: Sendable {
        var worker: String
        /// When it was asked, by its own clock.
        var time: Double
        /// Nil if it has not listed its running tasks.
        var tasks: [TaskRecord]?
    }

    /// Nil if no worker is due.
    mutating func askWorkers() async throws -> [Reply]? {
        guard monitor.history.isWriter, monitor.fleet.isListening else { return nil }
        let now = monitor.now
        let running = try await monitor.history.runningWork(now: monitor.now)
        // Workers without heartbeats are known only from their replies and their tasks.
        let names = Set(monitor.fleet.workers.filter(\.isAlive).map(\.name)).union(monitor.quietWorkers).union(
            running.keys
        )
        asked = asked.filter { names.contains($0.key) }
        let since = { [monitor] in max(monitor.fleet.worker($0)?.heardSince ?? 0, monitor.fleet.gapEnd) }
        let due = names.filter { name in
            guard let last = asked[name], last.time >= since(name) else { return true }
            let active = monitor.fleet.worker(name)?.active
            let known = running[name]?.tasks ?? 0
            return now - last.time >= (active == known ? known == 0 ? .infinity : Self.interval : Self.doubtInterval)
        }.sorted { asked[$0]?.time ?? 0 < asked[$1]?.time ?? 0 }.prefix(Self.maxWorkersAtOnce)
        guard !due.isEmpty else { return nil }
        for name in due { asked[name] = (now, asked[name]?.listed) }
        let active = monitor.inspector.refusal == nil ? try await ask("active", Array(due)) : [:]
        // The other lists can be long, so a worker sends them only once after each gap. Its events cover the rest.
        var fresh = due.filter { active[$0] != nil && asked[$0]?.listed != since($0) }
        if !fresh.isEmpty {
            if monitor.settings.enablesEvents { _ = try await ask("enable_events", fresh) }
            let stats = try await ask("stats", fresh)
            for name in stats.keys { asked[name]?.listed = since(name) }
            fresh.removeAll { stats[$0]?.mapValue.map(Self.holdsTooMany) ?? true }
        }
        let reserved = fresh.isEmpty ? [:] : try await ask("reserved", fresh)
        let scheduled = fresh.isEmpty ? [:] : try await ask("scheduled", fresh)
        let lists = [("scheduled", scheduled), ("reserved", reserved), ("active", active)]
        return due.map { name in
            let time = now + (monitor.fleet.worker(name)?.drift ?? 0)
            let tasks = lists.flatMap { state, replies in
                (Inspector.list(replies[name]) ?? []).compactMap { task($0, state, on: name, at: time) }
            }
            return Reply(worker: name, time: time, tasks: active[name]?.arrayValue == nil ? nil : tasks)
        }
    }

    private func task(_ item: CeleryValue, _ state: String, on worker: String, at time: Double) -> TaskRecord? {
        guard var info = (item["request"] ?? item).mapValue, let id = info["id"]?.stringValue, id.utf8.count <= 255
        else { return nil }
        let (args, kwargs) = (info["args"] ?? .null, info["kwargs"] ?? .null)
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

    func record(_ replies: [Reply]) async throws {
        guard monitor.fleet.isListening else { return }
        for reply in replies {
            try await monitor.markLostTasks(of: reply.worker)
            let worker = monitor.fleet.worker(reply.worker)
            guard let tasks = reply.tasks, worker?.isOffline != true else {
                guard worker?.isAlive != true else { continue }
                try await monitor.history.loseSight(of: reply.worker, before: reply.time, now: monitor.now)
                continue
            }
            // The events of a task that has just started are more exact.
            try await monitor.history.confirm(tasks.filter { $0.started ?? 0 < reply.time - 1 })
            // Of processes that share a name, only one has replied.
            if worker?.isShared == true { continue }
            // The reply may be from a new process, whose start would show that the missing tasks are lost.
            if monitor.fleet.isBehind(reply.worker, at: reply.time) { continue }
            let ids = tasks.map(\.id)
            let limit = reply.time - 1
            // Without events, nothing would report the end of the waiting tasks that it once listed.
            let hasEvents = worker?.areEventsOn != false
            try await monitor.history.loseSight(of: reply.worker, before: limit, startedOnly: hasEvents, except: ids)
        }
        monitor.changes.announce(.tasks)
    }

    // MARK: Queues

    mutating func checkQueues(_ broker: BrokerPicture) async throws {
        guard monitor.history.isWriter, monitor.fleet.isListening, broker.isCurrent else {
            earlier = nil
            return
        }
        guard monitor.now >= earlier?.due ?? 0 else { return }
        let began = monitor.now
        let held = monitor.holds.current
        let gapEnd = monitor.fleet.gapEnd
        if let (picture, _) = earlier {
            var queues = History.Queues()
            queues.exempt = Set(monitor.catalog.known.filter { $0.flow["debounce"] != nil }.map(\.name))
            for queue in picture.queues {
                let parked = held[queue.name].total
                queues.sizes[queue.name] = queue.knowsReady ? queue.ready + queue.unacknowledged + parked : .max
                if queues.sizes[queue.name] == 0, queue.knowsUnacknowledged { queues.empty.insert(queue.name) }
            }
            // RabbitMQ's counts lag by some seconds.
            let count = try await monitor.history.loseSight(outside: queues, at: picture.time - 10, gapEnd: gapEnd)
            if count > 0 { monitor.changes.announce(.tasks) }
        }
        // A long backlog takes long to read.
        earlier = (broker, monitor.now + max(5, 20 * (monitor.now - began)))
    }
}
