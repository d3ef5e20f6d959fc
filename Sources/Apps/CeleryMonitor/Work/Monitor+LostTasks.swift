import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// Tasks that the monitor saw start on a worker that then died, and that nothing will run again.
extension Monitor {
    /// Marks the running tasks of a worker as lost if it has died. Call this before anything declares the worker's
    /// tasks unknown. It is safe to repeat.
    func markLostTasks(of worker: String) async throws {
        if let death = fleet.death(of: worker) { try await markLostTasks(of: worker, after: death) }
    }

    func markLostTasks(of worker: String, after death: WorkerDeath) async throws {
        // Celery's solo pool is silent during every task.
        if death.isSilence, fleet.worker(worker)?.isChard != true, WorkerStats(inspector.known[worker]).pool == "solo" {
            return
        }

        var lost: [String] = []
        for task in try await history.unfinishedRuns(on: worker, startedIn: death.starts) {
            // A durable process retries its own steps.
            guard !task.isProcessStep else { continue }
            // A message that is later than the start is a replacement.
            let started = task.started ?? 0
            guard (task.received ?? 0) <= started, (task.sent ?? 0) <= started + 1 else { continue }

            let name = task.realName(try await history.moments(task.id), stored: nil) ?? task.name
            if name.flatMap(catalog.acksLate) == false { lost.append(task.id) }
        }

        try await history.markLost(lost, with: worker, now: now)
        if !lost.isEmpty { changes.announce(.tasks) }
    }

    /// The lost tasks that nobody has retried or dismissed. A read-only monitor can do neither, so it reports them for
    /// a day.
    func lostTasks() async throws -> [LostGroup] {
        try await history.lostGroups(since: settings.isReadOnly ? now - TimeRange.day.length : 0)
    }
}

extension Finding {
    /// The finding about lost tasks, or nil if there are none.
    init?(lost groups: [LostGroup]) {
        guard let first = groups.map(\.first).min() else { return nil }
        let count = groups.reduce(0) { $0 + $1.count }
        let workers = Set(groups.flatMap(\.workers))
        let pluralOwner = workers.count == 1 ? "their worker" : "their workers"
        let owner = count == 1 ? "its worker" : pluralOwner
        let names = groups[0].name + (groups.count > 1 ? " and the others" : "")
        self.init(
            severity: .warning,
            text: "\(Format.number(count, "task was", "tasks were")) lost with \(owner).",
            advice: "Retry or dismiss \(names) under Failures. Only tasks with acks_late run again by themselves.",
            link: FailuresPage.path,
            alert: AlertKey(rule: TaskLostRule.name, subject: ""),
            messages: count,
            since: first
        )
    }
}
