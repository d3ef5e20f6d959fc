import Synchronization

extension WorkerCore {
    func metrics() -> [HealthMetric] {
        let counts = pool.runners.counts
        let runtimes = celery.registry.all.sorted { $0.name < $1.name }.compactMap {
            $0.runtimes.distribution(of: $0.name)
        }
        let tasks =
            runtimes.isEmpty ? [] : [HealthMetric("chard_worker_task_seconds", "How long runs took, by task", runtimes)]
        let running = counts.running + pool.lentSlots.load(ordering: .relaxed)
        return tasks + (pool.python?.metrics ?? []) + [
            HealthMetric(
                "chard_worker_connected",
                "Whether it is connected to a broker",
                broker.connection.isConnected ? 1 : 0
            ),
            ended,
            HealthMetric(
                "chard_worker_duplicates_total",
                isCounter: true,
                "Deliveries of tasks that had succeeded before",
                Double(runs.totals.duplicates.load(ordering: .relaxed))
            ),
            HealthMetric("chard_worker_running", "Tasks that run now", Double(running)),
            HealthMetric("chard_worker_waiting", "Messages here that wait for a slot", Double(counts.waiting)),
            HealthMetric(
                "chard_worker_held",
                "Messages here that wait for their time",
                Double(postponement.heldCount.load(ordering: .relaxed))
            ),
            HealthMetric("chard_worker_threads", "Threads that run tasks", Double(counts.threads)),
            HealthMetric("chard_worker_slots", "Tasks that may run at once", Double(pool.size)),
            HealthMetric("chard_worker_stuck", "Tasks that were given up and go on", Double(runs.stuck.all.count)),
            HealthMetric(
                "chard_worker_prefetch",
                "Unacknowledged messages at most, 0 for no limit, by queue",
                pool.consumed.map { ([("queue", $0.queue.title)], Double($0.prefetch)) }
            ),
        ]
    }

    private var ended: HealthMetric {
        func sample(_ outcome: String, _ count: borrowing Atomic<Int>) -> (labels: [(String, String)], value: Double) {
            ([("outcome", outcome)], Double(count.load(ordering: .relaxed)))
        }
        return HealthMetric(
            "chard_worker_tasks_total",
            isCounter: true,
            "Tasks that ended, by how",
            [
                sample("succeeded", runs.totals.succeeded), sample("failed", runs.totals.failed),
                sample("retried", runs.totals.retried), sample("rejected", runs.totals.rejected),
                sample("ignored", runs.totals.ignored), sample("revoked", runs.totals.revoked),
                sample("turned_away", runs.totals.turnedAway),
            ]
        )
    }
}
