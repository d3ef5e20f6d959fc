import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardServices
import OrderedCollections
import Synchronization

/// `stats`: what the worker is, has done and uses (`celery/worker/worker.py`, `stats`).
struct StatsCommand: ControlCommand {
    static let names = ["stats"]

    func run(on core: WorkerCore) -> CeleryValue? {
        var stats: CeleryMap = [
            "total": .map(Self.totals(core)),
            "pid": .int(Int(core.celery.processID)),
            "clock": .string(String(core.control.clock.value)),
            "uptime": .int(Self.uptime(core)),
            "pool": .map(PoolStats.value(core)),
        ]
        if let autoscaler = core.control.actions.autoscaler(core) { stats["autoscaler"] = autoscaler.value }
        stats["broker"] = .map(BrokerStats.value(core))
        stats["prefetch_count"] = .int(Self.prefetch(core))
        stats["rusage"] = ProcessUsage.current.map { .map(Self.usage($0)) } ?? "N/A"
        stats["sessions"] = core.sessionStats
        var own = Self.own(core)
        own["certificates"] = CertificateReport(core.configuration.certificateFiles(of: "worker")).stats
        own[WorkerCore.holderField] = .string(core.records.holder.name)
        own["memory"] = core.totalMemory.map(CeleryValue.int)
        stats["chard"] = .map(own.merging(core.appFields) { $1 })
        return .map(stats)
    }

    /// How many runs of each task have begun, of those that have.
    static func totals(_ core: WorkerCore) -> CeleryMap {
        var totals: CeleryMap = [:]
        for task in core.celery.registry.all.sorted(by: { $0.name < $1.name }) {
            let count = task.acceptedCount.load(ordering: .relaxed)
            if count > 0 { totals[task.name] = .int(count) }
        }
        return totals
    }

    /// Whole seconds.
    private static func uptime(_ core: WorkerCore) -> Int {
        let nanoseconds = MonotonicTime.now.nanoseconds(since: core.control.state.startedAt)
        return Int((Double(nanoseconds) / 1e9).rounded())
    }

    /// Over all queues; 0 for no limit.
    private static func prefetch(_ core: WorkerCore) -> Int {
        let counts = core.control.actions.prefetchCounts(core)
        return counts.contains(0) ? 0 : counts.reduce(0, +)
    }

    /// What Celery has no word for.
    private static func own(_ core: WorkerCore) -> CeleryMap {
        let counts = core.pool.runners.counts
        let limits = core.runs.running.all.map(\.hardTimeLimit)
        let longest = limits.compactMap { $0?.secondsValue }.max() ?? 0
        let stuck = core.runs.stuck.all.map { CeleryValue.map(["id": .string($0.id), "name": .string($0.task)]) }
        var slots: CeleryMap = [:]
        for lane in core.pool.consumed { slots[lane.queue.name] = .int(lane.queue.concurrency) }
        var own: CeleryMap = [
            "slots": .map(slots), "running-by-queue": runningByQueue(core.runs.running.all),
            "at-servers": runningByQueue(core.runs.running.all.filter(\.dependsOnServer)),
            "running": .int(counts.running), "waiting": .int(counts.waiting), "threads": .int(counts.threads),
            "stuck": .array(stuck), "events-dropped": .int(core.events.droppedCount.load(ordering: .relaxed)),
            "duplicates": .int(core.runs.totals.duplicates.load(ordering: .relaxed)), "machine": .map(Machine.size),
            // The longest of the tasks that run; null: one of them has none.
            "time-limit": limits.contains(nil) ? .null : .double(longest),
        ]
        if let pod = core.configuration.kubernetes.pod {
            own["pod"] = ["name": .string(pod.name), "namespace": pod.namespace.map(CeleryValue.string) ?? .null]
        }
        return own
    }

    private static func runningByQueue(_ runs: [TaskRun]) -> CeleryValue {
        var counts: CeleryMap = [:]
        for run in runs { counts[run.queueName] = .int((counts[run.queueName]?.intValue ?? 0) + 1) }
        return .map(counts)
    }

    private static func usage(_ usage: ProcessUsage) -> CeleryMap {
        var map: CeleryMap = ["utime": .double(usage.userTime), "stime": .double(usage.systemTime)]
        for (name, value) in usage.counts { map[name] = .int(value) }
        return map
    }
}
