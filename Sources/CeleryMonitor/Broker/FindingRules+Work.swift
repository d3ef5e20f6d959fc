/// Tasks and workers that need attention before their alerts fire.
extension FindingRules {
    /// A task counts as always failing after this many failures without a success.
    static let fewestFailures = 3

    static func failingTasks(_ situation: Situation) -> [Finding] {
        let tasks = situation.alwaysFailing
        guard let first = tasks.first else { return [] }
        let failures = Format.number(tasks.reduce(0) { $0 + $1.failures }, "run")
        return [
            Finding(
                severity: .warning,
                text: tasks.count == 1
                    ? "Task \(first.name) fails every time." : "Tasks \(list(tasks.map(\.name))) fail every time.",
                advice: "The last \(failures) failed. The Failures page groups them by exception.",
                link: FailuresPage.path,
                alert: AlertKey(rule: ErrorRateRule.name, subject: "")
            )
        ]
    }

    /// After a minute the alert takes over, unless the worker is frozen and so still holds tasks.
    static func lostWorkers(_ situation: Situation) -> [Finding] {
        situation.workers.filter { $0.isLost(at: situation.now) }.compactMap { worker in
            let held = (situation.reports[worker.name]?.queueNames ?? []).filter { name in
                let online = situation.workers.filter(\.isAlive).count { other in
                    situation.reports[other.name]?.queueNames?.contains(name) ?? true
                }
                return situation.broker.queue(name)?.consumers ?? 0 > online
            }
            guard !held.isEmpty || situation.now - worker.lastHeard < 60 else { return nil }
            return Finding(
                severity: .warning,
                text: "\(worker.name) has stopped sending heartbeats.",
                advice: held.isEmpty
                    ? "Check that its process and machine are running."
                    : "The broker still counts it as a consumer of \(list(held)), so it is probably frozen. "
                        + "Restart it to redeliver the tasks that it holds.",
                link: "/workers/\(Format.path(worker.name))",
                alert: AlertKey(rule: WorkerLostRule.name, subject: worker.name),
                since: worker.lastHeard
            )
        }
    }
}
