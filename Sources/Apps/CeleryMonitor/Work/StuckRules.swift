import CeleryProtocol
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// Names the running tasks that do not finish. It reads no clock and does no I/O.
struct StuckRules {
    let running: [RunningTask]
    let reports: [String: WorkerReport]
    let broker: BrokerPicture
    /// The workers that have received tasks which are due and have not started.
    let holdingTasks: Set<String>
    /// No task counts as stuck before this many seconds.
    let threshold: Double
    let now: Double

    private static let maxFindings = 10

    /// One finding for each task name.
    var findings: [Finding] {
        let long = running.filter { $0.elapsed >= threshold }
        var stuck = [RunningTask]()
        var blocked = Set<String>()
        for (worker, tasks) in Dictionary(grouping: long, by: \.worker) {
            // Without a usual run time, it takes a full worker and waiting tasks to raise an alarm.
            let suspects = tasks.filter { $0.isOverdue || (!$0.hasPrecedent && !$0.isMoving) }
            let filling = Self.filling(suspects, reports[worker])
            let isBlocked = !filling.isEmpty && hasWaitingTasks(on: worker, behind: filling)
            if isBlocked { blocked.insert(worker) }

            let blockingIDs = Set(isBlocked ? filling.map(\.id) : [])
            stuck += suspects.filter { blockingIDs.contains($0.id) || ($0.isOverdue && !$0.hasPrecedent) }
        }

        let byName = Dictionary(grouping: stuck, by: \.name)
        let mostFirst = byName.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }
        return mostFirst.prefix(Self.maxFindings).compactMap { finding($0.value, blocked: blocked) }
    }

    /// Those of a worker's tasks that take all its slots, or all that it has for one queue.
    static func filling(_ tasks: [RunningTask], _ report: WorkerReport?) -> [RunningTask] {
        if let slots = WorkerStats(report).slots, slots > 0, tasks.count >= slots { return tasks }
        return Dictionary(grouping: tasks, by: \.queue).flatMap { queue, tasks -> [RunningTask] in
            guard let queue, let slots = report?.stats?["chard"]?["slots"]?[queue]?.intValue else { return [] }
            return slots > 0 && tasks.count >= slots ? tasks : []
        }
    }

    private func hasWaitingTasks(on worker: String, behind tasks: [RunningTask]) -> Bool {
        if holdingTasks.contains(worker) { return true }
        return queues(of: tasks).compactMap(broker.queue).contains { $0.ready > 0 && !$0.isPaused }
    }

    /// The queues that wait for the slots of these tasks.
    private func queues(of tasks: [RunningTask]) -> Set<String> {
        var queues = Set(tasks.compactMap(\.queue))
        for (worker, tasks) in Dictionary(grouping: tasks, by: \.worker) {
            let report = reports[worker]
            let isFull = WorkerStats(report).slots.map { tasks.count >= $0 } ?? false
            if isFull || tasks.contains(where: { $0.queue == nil }) { queues.formUnion(report?.queueNames ?? []) }
        }
        return queues
    }

    private func finding(_ tasks: [RunningTask], blocked: Set<String>) -> Finding? {
        guard let oldest = tasks.max(by: { ($0.elapsed, $1.id) < ($1.elapsed, $0.id) }) else { return nil }
        let workers = Set(tasks.map(\.worker)).sorted()
        let full = workers.filter(blocked.contains)

        return Finding(
            severity: oldest.isOverdue && !full.isEmpty ? .critical : .warning,
            text: Self.text(about: oldest, on: workers),
            advice: Self.advice(about: oldest, runs: tasks.count, fullWorkers: full),
            link: "/tasks/\(Format.path(oldest.id))",
            alert: AlertKey(rule: TaskStuckRule.name, subject: oldest.name),
            since: (now - oldest.elapsed).rounded(),
            explains: [NoProgressRule.name, OldestMessageRule.name, QueueStalledRule.name],
            queues: queues(of: tasks)
        )
    }

    private static func text(about task: RunningTask, on workers: [String]) -> String {
        let verb =
            if !task.isOverdue {
                "may be stuck"
            } else if task.isMoving {
                "runs far too long"
            } else {
                "is stuck"
            }
        var text = "Task \(task.name) \(verb) on \(FindingRules.list(workers))"
        if let location = task.location, !task.isMoving { text += " at \(location)" }
        return text + "."
    }

    private static func advice(about oldest: RunningTask, runs: Int, fullWorkers: [String]) -> String {
        let time = Format.duration(oldest.elapsed.rounded())
        var sentences = [runs == 1 ? "It has run for \(time)." : "\(Format.count(runs)) runs have taken up to \(time)."]
        if !oldest.isOverdue {
            sentences.append("No successful run is known to have taken that long.")
        } else if let runtime = oldest.history?.runtime {
            sentences.append("It usually takes at most \(Format.duration(runtime.p99)).")
        }
        if !fullWorkers.isEmpty {
            sentences.append("Other tasks wait, because no slot is free on \(FindingRules.list(fullWorkers)).")
        }
        sentences.append("Check what it waits for, and give it a timeout or a time limit.")
        return sentences.joined(separator: " ")
    }
}
