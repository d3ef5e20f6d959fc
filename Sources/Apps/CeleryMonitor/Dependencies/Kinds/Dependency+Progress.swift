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

private final class ProgressWatch: Sendable {
    private let monitor: Monitor
    /// Seconds.
    private let limit: Double
    private let stall = Mutex(StallDetector())

    init(monitor: Monitor, limit: Double) { (self.monitor, self.limit) = (monitor, limit) }

    func check() -> DependencyCondition {
        let picture = monitor.broker.picture
        let workers = monitor.fleet.workers
        let now = monitor.now
        guard picture.time > 0, picture.problem == nil || picture.isPartial, monitor.fleet.isListening else {
            stall.withLock { $0 = StallDetector() }
            return .unknown("The monitor has no current data from the broker.")
        }
        let sample = StallDetector.Sample(picture.queues, workers)
        let duration = stall.withLock { $0.update(sample, now: now) }
        // `WorkWatch` reports these in detail.
        let rules = Set(monitor.work.findings.compactMap(\.alert?.rule))
        let partial: DependencyCondition? =
            if rules.contains(TaskStuckRule.name) {
                .degraded("stuck tasks")
            } else if rules.contains(QueueStalledRule.name) {
                .degraded("stalled queue")
            } else if sample.unserved > 0 {
                .degraded("\(Format.count(sample.unserved)) without a worker")
            } else {
                nil
            }
        guard duration >= limit, sample.waiting > 0 else {
            return partial ?? .ok(sample.waiting == 0 && sample.running == 0 ? "idle" : "OK")
        }
        let running = sample.running == 0 ? [] : monitor.work.running
        // Without events, nothing says how long the running tasks should take.
        guard sample.running == 0 || !running.isEmpty && running.allSatisfy(\.isOverdue) else {
            return partial ?? .ok("long tasks running")
        }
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
}
