import ChardAlerts
import ChardMonitorModel
import Synchronization

extension Dependency {
    /// The general rule for causes that no other check knows: tasks are waiting, and none has finished for a minute.
    static func progress(_ monitor: Monitor) -> Dependency {
        let limit = (monitor.settings.alerts.rules[NoProgressRule.name] ?? NoProgressRule.defaults).threshold
        let watch = ProgressWatch(monitor: monitor, limit: limit)
        var dependency = Dependency(ID("progress"), "Progress") { watch.check() }
        dependency.link = Section.workers.path
        dependency.needs = [.broker]
        dependency.isLocal = true
        dependency.rule = NoProgressRule.name
        dependency.explains = [OldestMessageRule.name, QueueStalledRule.name]
        return dependency
    }
}

/// The state of the progress check, which remembers between checks since when no task has finished.
private final class ProgressWatch: Sendable {
    private let monitor: Monitor
    /// The seconds without progress after which the check fails.
    private let limit: Double
    private let stall = Mutex(StallDetector())

    init(monitor: Monitor, limit: Double) {
        self.monitor = monitor
        self.limit = limit
    }

    func check() -> DependencyCondition {
        let snapshot = monitor.broker.picture
        let workers = monitor.fleet.workers
        let now = monitor.now
        guard snapshot.time > 0, snapshot.problem == nil || snapshot.isPartial, monitor.fleet.isListening else {
            stall.withLock { $0 = StallDetector() }
            return .unknown("The monitor has no current data from the broker.")
        }

        let sample = StallDetector.Sample(snapshot.queues, workers)
        let duration = stall.withLock { $0.update(sample, now: now) }
        let degraded = degradedCondition(sample)
        guard duration >= limit, sample.waiting > 0 else {
            return degraded ?? .ok(sample.waiting == 0 && sample.running == 0 ? "idle" : "OK")
        }

        // Running tasks explain the wait unless all are overdue. Without events, nothing says how long they should
        // take.
        let running = sample.running == 0 ? [] : monitor.work.running
        let areAllOverdue = !running.isEmpty && running.allSatisfy(\.isOverdue)
        guard sample.running == 0 || areAllOverdue else { return degraded ?? .ok("long tasks running") }

        let names = FindingRules.list(Set(running.map(\.name)).sorted())
        return .failing(
            "stalled",
            "\(Format.number(sample.waiting, "task is", "tasks are")) waiting, and none has finished for "
                + "\(Format.duration(duration.rounded())).",
            advice: running.isEmpty
                ? "The workers are connected but run nothing. Check their logs, /health endpoints and rate limits."
                : "Running tasks take far longer than usual: \(names). Check the servers that they call."
        )
    }

    /// A problem that affects only some tasks, if there is one. `WorkWatch` reports these in detail.
    private func degradedCondition(_ sample: StallDetector.Sample) -> DependencyCondition? {
        let rules = Set(monitor.work.findings.compactMap(\.alert?.rule))
        if rules.contains(TaskStuckRule.name) { return .degraded("stuck tasks") }
        if rules.contains(QueueStalledRule.name) { return .degraded("stalled queue") }
        if sample.unserved > 0 { return .degraded("\(Format.count(sample.unserved)) without a worker") }
        return nil
    }
}
