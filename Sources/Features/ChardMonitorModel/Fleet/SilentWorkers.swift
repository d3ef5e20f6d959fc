/// What the broker says about workers that have stopped sending heartbeats.
package struct SilentWorkers {
    package var workers: [WorkerStatus]
    package var reports: [String: WorkerReport]
    package var broker: BrokerPicture

    package init(workers: [WorkerStatus], reports: [String: WorkerReport], broker: BrokerPicture) {
        self.workers = workers
        self.reports = reports
        self.broker = broker
    }

    /// Its queues that have more consumers than the online workers account for.
    package func queues(stillConsumedBy worker: WorkerStatus) -> [String] {
        // Redis does not see Celery's workers, and returns the messages of a frozen Chard worker.
        guard broker.redis == nil else { return [] }
        return (reports[worker.name]?.queueNames ?? []).filter { name in
            let online = workers.count { $0.isAlive && reports[$0.name]?.queueNames?.contains(name) ?? true }
            return broker.queue(name)?.consumers ?? 0 > online
        }
    }

    /// Those that are still connected and use Celery's solo pool, which sends nothing while it runs a task.
    package var busy: Set<String> {
        let solo = workers.filter { !$0.isAlive && !$0.isOffline && WorkerStats(reports[$0.name]).pool == "solo" }
        return Set(solo.filter { !queues(stillConsumedBy: $0).isEmpty }.map(\.name))
    }
}
