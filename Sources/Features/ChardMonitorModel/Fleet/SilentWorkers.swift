/// What the broker says about workers that have stopped sending heartbeats.
struct SilentWorkers {
    var workers: [WorkerStatus]
    var reports: [String: WorkerReport]
    var broker: BrokerPicture

    /// Its queues that have more consumers than the online workers account for.
    func queues(stillConsumedBy worker: WorkerStatus) -> [String] {
        (reports[worker.name]?.queueNames ?? []).filter { name in
            let online = workers.count { $0.isAlive && reports[$0.name]?.queueNames?.contains(name) ?? true }
            return broker.queue(name)?.consumers ?? 0 > online
        }
    }

    /// Those that are still connected and use Celery's solo pool, which sends nothing while it runs a task.
    var busy: Set<String> {
        let solo = workers.filter { !$0.isAlive && !$0.isOffline && WorkerStats(reports[$0.name]).pool == "solo" }
        return Set(solo.filter { !queues(stillConsumedBy: $0).isEmpty }.map(\.name))
    }
}

extension Monitor {
    var busySoloWorkers: Set<String> {
        SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture).busy
    }

    /// Whether heartbeats cannot reach the monitor, so that silence says nothing about a worker.
    var cannotHearWorkers: Bool { fleet.deafness != nil || dependencies.isDown(.broker) }
}
