import ChardAlerts
import ChardMonitorModel

/// Tasks and workers that need attention before their alerts fire.
extension FindingRules {
    /// A task counts as always failing after this many failures without a success.
    static let fewestFailures = 3

    static func failingTasks(_ situation: Situation) -> [Finding] {
        let tasks = situation.alwaysFailing
        guard let first = tasks.first else { return [] }
        let failures = Format.number(tasks.reduce(0) { $0 + $1.failures }, "run")
        let period = Format.duration(tasks.map(\.period).max() ?? first.period)
        return [
            Finding(
                severity: .warning,
                text: tasks.count == 1
                    ? "Task \(first.name) fails every time." : "Tasks \(list(tasks.map(\.name))) fail every time.",
                advice: "\(failures) failed in the last \(period). The Failures page groups them by exception.",
                link: FailuresPage.path,
                alert: AlertKey(rule: ErrorRateRule.name, subject: ""),
                seen: tasks.compactMap(\.first).min()
            )
        ]
    }

    private static let soloHint = "If it uses the solo pool, it may only be busy with a long task."

    /// After a minute the alert takes over, unless the worker is frozen and so still holds tasks.
    static func lostWorkers(_ situation: Situation) -> [Finding] {
        let silent = SilentWorkers(workers: situation.workers, reports: situation.reports, broker: situation.broker)
        let busy = silent.busy
        return situation.workers.filter { $0.isLost(at: situation.now) }.compactMap { worker in
            if busy.contains(worker.name) {
                return Finding(
                    severity: .note,
                    text: "\(worker.name) is probably busy with a long task.",
                    advice: "Its solo pool sends no heartbeats or events while a task runs, so that task may be "
                        + "shown as queued or lost. The worker is still connected to the broker.",
                    link: "/workers/\(Format.path(worker.name))",
                    since: worker.lastHeard
                )
            }
            let held = silent.queues(stillConsumedBy: worker)
            let pool = WorkerStats(situation.reports[worker.name]).pool
            let mayBeSolo =
                worker.software?.hasPrefix("py-celery") == true
                && (pool == nil || pool == "solo" && situation.broker.redis != nil)
            guard !held.isEmpty || situation.now - worker.lastHeard < 60 else { return nil }
            return Finding(
                severity: .warning,
                text: "\(worker.name) has stopped sending heartbeats.",
                advice: held.isEmpty
                    ? "Check that its process and machine are running." + (mayBeSolo ? " \(soloHint)" : "")
                    : "The broker still counts it as a consumer of \(list(held)), so it is probably frozen. "
                        + "Restart it to redeliver the tasks that it holds.",
                link: "/workers/\(Format.path(worker.name))",
                alert: AlertKey(rule: WorkerLostRule.name, subject: worker.name),
                since: worker.lastHeard
            )
        }
    }
}
