import ChardAlerts
import ChardHistory
import ChardMonitorModel
import Synchronization

extension Dependency {
    /// The general rule for causes that no other check knows: tasks are waiting, and none has finished for a minute.
    static func progress(_ monitor: Monitor) -> Dependency {
        let limit = (monitor.settings.alerts.rules[NoProgressRule.name] ?? NoProgressRule.defaults).threshold
        let watch = ProgressWatch(monitor: monitor, limit: limit)
        var dependency = Dependency(ID("progress"), "Progress") { try await watch.check() }
        (dependency.link, dependency.needs, dependency.isLocal) = (Section.workers.path, [.broker], true)
        (dependency.rule, dependency.explains) = (NoProgressRule.name, [OldestMessageRule.name])
        return dependency
    }
}

private final class ProgressWatch: Sendable {
    private let monitor: Monitor
    /// Seconds.
    private let limit: Double
    private let stall = Mutex(StallDetector())
    private let runs = Remembered<[StallDetector.Run]>()

    init(monitor: Monitor, limit: Double) { (self.monitor, self.limit) = (monitor, limit) }

    func check() async throws -> DependencyCondition {
        let (picture, workers, now) = (monitor.broker.picture, monitor.fleet.workers, monitor.now)
        guard picture.time > 0, picture.problem == nil || picture.isPartial, monitor.fleet.isListening else {
            stall.withLock { $0 = StallDetector() }
            return .unknown("The monitor has no current data from the broker.")
        }
        let sample = StallDetector.Sample(picture.queues, workers)
        let duration = stall.withLock { $0.update(sample, now: now) }
        guard duration >= limit, sample.waiting > 0 else {
            return .ok(sample.waiting == 0 && sample.running == 0 ? "idle" : "OK")
        }
        let running = sample.running == 0 ? [] : try await runs.value(age: .seconds(10)) { try await self.running() }
        // Without events, nothing says how long the running tasks should take.
        guard sample.running == 0 || !running.isEmpty && running.allSatisfy(\.isOverdue) else {
            return .ok("long tasks running")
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

    private func running() async throws -> [StallDetector.Run] {
        let now = monitor.now
        let busy = Set(monitor.fleet.workers.filter { $0.isAlive && ($0.active ?? 0) > 0 }.map(\.name))
        let tasks = try await monitor.history.tasks(TaskFilter(states: ["STARTED"]), after: nil, limit: 500).tasks
            .filter { $0.worker.map(busy.contains) ?? false }
        let names = Array(Set(tasks.compactMap(\.name)))
        let totals = try await monitor.history.totals(only: names, from: now - 86_400, to: now, step: 3600)
        let usual = Dictionary(totals.map { ($0.name, $0.bucket) }) { $1 }
        return tasks.map { task in
            let name = task.name ?? task.id
            return StallDetector.Run(name: name, elapsed: now - task.timestamp, history: usual[name])
        }
    }
}
