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

    /// The queues of a silent worker that have more consumers than the online workers account for.
    package func queues(stillConsumedBy worker: WorkerStatus) -> [String] {
        // Redis does not see Celery's workers, and returns the messages of a frozen Chard worker.
        guard broker.redis == nil else { return [] }
        return (reports[worker.name]?.queueNames ?? []).filter { name in
            // A worker that has not reported its queues may consume any of them.
            let online = workers.count { $0.isAlive && (reports[$0.name]?.queueNames?.contains(name) ?? true) }
            let consumers = broker.queue(name)?.consumers ?? 0
            return consumers > online
        }
    }

    /// The names of the silent workers that are still connected and use Celery's solo pool, which sends nothing while
    /// it runs a task.
    package var busy: Set<String> {
        let solo = workers.filter { !$0.isAlive && !$0.isOffline && WorkerStats(reports[$0.name]).pool == "solo" }
        return Set(solo.filter { !queues(stillConsumedBy: $0).isEmpty }.map(\.name))
    }
}
