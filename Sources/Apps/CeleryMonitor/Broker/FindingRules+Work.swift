import ChardAlerts
import ChardMonitorModel

/// Workers that need attention before their alerts fire.
extension FindingRules {
    private static let soloHint = "If it uses the solo pool, it may only be busy with a long task."

    /// Reports workers whose heartbeats have stopped. After a minute the alert takes over, unless the worker is frozen
    /// and so still holds tasks.
    static func lostWorkers(_ situation: Situation) -> [Finding] {
        let silent = SilentWorkers(workers: situation.workers, reports: situation.reports, broker: situation.broker)
        let busy = silent.busy
        return situation.workers.filter { $0.isLost(at: situation.now) }.compactMap { worker in
            if busy.contains(worker.name) { return busySoloWorker(worker) }
            let heldQueues = silent.queues(stillConsumedBy: worker)
            guard !heldQueues.isEmpty || situation.now - worker.lastHeard < 60 else { return nil }
            return Finding(
                severity: .warning,
                text: "\(worker.name) has stopped sending heartbeats.",
                advice: advice(forLost: worker, heldQueues: heldQueues, situation),
                link: "/workers/\(Format.path(worker.name))",
                alert: AlertKey(rule: WorkerLostRule.name, subject: worker.name),
                since: worker.lastHeard
            )
        }
    }

    private static func busySoloWorker(_ worker: WorkerStatus) -> Finding {
        Finding(
            severity: .note,
            text: "\(worker.name) is probably busy with a long task.",
            advice: "Its solo pool sends no heartbeats or events while a task runs, so that task may be "
                + "shown as queued or lost. The worker is still connected to the broker.",
            link: "/workers/\(Format.path(worker.name))",
            since: worker.lastHeard
        )
    }

    private static func advice(forLost worker: WorkerStatus, heldQueues: [String], _ situation: Situation) -> String {
        guard heldQueues.isEmpty else {
            return "The broker still counts it as a consumer of \(list(heldQueues)), so it is probably frozen. "
                + "Restart it to redeliver the tasks that it holds."
        }
        // Redis cannot show that a worker with the solo pool is still connected.
        let pool = WorkerStats(situation.reports[worker.name]).pool
        let mayBeSolo = worker.isCelery && (pool == nil || (pool == "solo" && situation.broker.redis != nil))
        return "Check that its process and machine are running." + (mayBeSolo ? " \(soloHint)" : "")
    }
}
