import CeleryProtocol
import CeleryWorker
import ChardTestClock
import OrderedCollections

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardHistory
@testable import ChardMonitorModel

/// Plays workers' events to a real monitor on a virtual clock, and reads its headline.
final class PlayedFleet {
    struct Worker {
        var version: String?
        var isCelery = false
        var queues = ["celery"]
        var active = 0
    }

    private(set) var monitor: Monitor
    var workers: [String: Worker]
    var broker = BrokerPicture()
    private let clock = VirtualClock()
    private var pending: [CeleryMap] = []
    private var count = 0
    /// What the result backend has, by task ID, until the monitor has read it.
    private var results: [String: ResultMeta] = [:]

    init(_ workers: [String: Worker]) throws {
        monitor = try Monitor.inMemory(clock: clock)
        self.workers = workers
    }

    private func add(_ type: String, on worker: String, _ fields: CeleryMap) {
        let base: CeleryMap = ["type": .string(type), "hostname": .string(worker), "timestamp": .double(monitor.now)]
        pending.append(base.merging(fields) { $1 })
    }

    func receive(_ name: String, on worker: String) -> String {
        count += 1
        var fields: CeleryMap = ["uuid": .string("task-\(count)"), "name": .string(name)]
        if workers[worker]?.isCelery != true { fields["queue"] = "celery" }
        add("task-received", on: worker, fields)
        return "task-\(count)"
    }

    /// It keeps running.
    @discardableResult
    func start(_ name: String, on worker: String) -> String {
        let id = receive(name, on: worker)
        add("task-started", on: worker, ["uuid": .string(id)])
        workers[worker]?.active += 1
        return id
    }

    func run(_ name: String, on worker: String, _ end: String = "succeeded", _ fields: CeleryMap = [:]) {
        let id = start(name, on: worker)
        workers[worker]?.active -= 1
        let base: CeleryMap = ["uuid": .string(id), "runtime": 0.1]
        add("task-\(end)", on: worker, base.merging(fields) { $1 })
    }

    func fail(_ name: String, on worker: String, _ exception: String, retries: Bool = false) {
        run(name, on: worker, retries ? "retried" : "failed", ["exception": .string(exception)])
    }

    /// An event that no other one precedes, or a further event of a task.
    func send(_ subject: String, of id: String? = nil, on worker: String, _ fields: CeleryMap = [:]) {
        count += 1
        add("task-\(subject)", on: worker, fields.merging(["uuid": .string(id ?? "task-\(count)")]) { $1 })
    }

    /// A run that raises `Ignore`, perhaps after `update_state`.
    func ignore(_ name: String, on worker: String, storing state: TaskState? = nil) {
        let id = start(name, on: worker)
        workers[worker]?.active -= 1
        let error: CeleryValue = ["exc_type": "ValueError", "exc_message": ["bad"], "exc_module": "builtins"]
        let done = Timestamp(microsecondsSince1970: Int64(clock.wallTime) + 1000).iso
        results[id] = state.map { ResultMeta(taskID: id, status: $0, result: error, dateDone: done) }
    }

    /// Calls `step` with its number every five seconds, and returns the headlines after each.
    @discardableResult
    func play(seconds: Int, _ step: (Int) -> Void = { _ in }) async throws -> [String] {
        var titles: [String] = []
        for number in 0..<seconds / 5 {
            clock.advance(to: clock.wallTime + 5_000_000)
            step(number)
            for (name, worker) in workers {
                var fields: CeleryMap = ["freq": 5, "active": .int(worker.active), "sw_ver": "1"]
                fields["sw_ident"] = worker.isCelery ? "py-celery" : "chard"
                fields["app_version"] = worker.version.map { .string($0) }
                add("worker-heartbeat", on: name, fields)
            }
            monitor.fleet.hear(pending, now: monitor.now)
            for tap in monitor.taps { tap.observe(pending) }
            _ = try await monitor.history.add(pending, now: monitor.now) { [fleet = monitor.fleet] in
                fleet.worker($0)?.appVersion
            }
            pending = []
            for (id, meta) in results {
                guard let task = try await monitor.history.task(id) else { continue }
                if try await TaskReconciler(monitor: monitor).settle(task, with: meta) { results[id] = nil }
            }
            broker.time = monitor.now
            try await monitor.work.applyRules(monitor, broker: broker, reports: reports)
            titles.append(verdict.verdictTitle)
        }
        return titles
    }

    /// Lets time pass without events.
    func skip(hours: Double) { clock.jump(by: .seconds(hours * 3600)) }

    private var reports: [String: WorkerReport] {
        workers.mapValues { worker in
            var report = WorkerReport(asked: monitor.now, activeQueues: worker.queues.map { ["name": .string($0)] })
            report.stats = ["pool": ["max-concurrency": 2]]
            return report
        }
    }

    var verdict: Verdict { verdict(monitor.work.findings) }

    func verdict(_ findings: [Finding], alerts: [FiringAlert] = []) -> Verdict {
        let incidents = Incidents(findings: findings, alerts: alerts, silences: [], now: monitor.now)
        return Verdict(incidents, dependencies: [], workers: workers.count, now: monitor.now)
    }

    /// What a monitor that starts now, with the same history, finds at once.
    func findingsAfterRestart() async throws -> [Finding] {
        clock.advance(to: clock.wallTime + 1_000_000)
        let work = WorkWatch(fleet: monitor.fleet, catalog: monitor.catalog, clock: clock)
        try await work.applyRules(monitor, broker: broker, reports: reports)
        return work.findings
    }
}
