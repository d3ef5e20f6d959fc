import ChardHistory
import ChardMonitorModel

/// The lost tasks on the Failures page, for the partial `lost-tasks.html`.
struct LostTasks: Sendable {
    /// The lost tasks of one name.
    struct Row: Sendable {
        var taskName: String
        var namePath: String
        var workers: String
        var count: String
        var tasksPath: String
        var last: FormattedTime
    }

    var lostRows: [Row]
    var lostCount: String
    /// The time of the newest loss. The forms send it, to limit their actions to the tasks that the reader has seen.
    var lostUntil: String
    /// The workers that cannot be asked whether they still run the tasks.
    var silentWorkers: String?

    /// Returns nil if there are no lost tasks.
    init?(_ monitor: Monitor, now: Double) async throws {
        let groups = try await monitor.lostTasks()
        guard let last = groups.map(\.last).max() else { return nil }
        lostRows = groups.map { group in
            Row(
                taskName: group.name,
                namePath: TaskNamePage.link(group.name),
                workers: FindingRules.list(group.workers),
                count: Format.count(group.count),
                tasksPath: "/tasks" + Format.query([("state", TaskPhase.lost.rawValue), ("name", group.name)]),
                last: Format.time(group.last, now: now)
            )
        }

        lostCount = Format.number(groups.reduce(0) { $0 + $1.count }, "task")
        lostUntil = "\(last)"
        let silent = Set(groups.flatMap(\.workers)).filter { monitor.fleet.worker($0)?.isAlive != true }
        silentWorkers = silent.isEmpty ? nil : FindingRules.list(silent.sorted())
    }
}
