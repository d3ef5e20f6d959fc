import Synchronization

extension WorkerCore {
    func metrics() -> [HealthMetric] {
        let counts = pool.runners.counts
        let runtimes = celery.registry.all.sorted { $0.name < $1.name }.compactMap {
            $0.runtimes.distribution(of: $0.name)
        }
        let tasks =
            runtimes.isEmpty ? [] : [HealthMetric("chard_worker_task_seconds", "Task run time, by task", runtimes)]
        let running = counts.running + pool.lentSlots.load(ordering: .relaxed)
        let parts = tasks + appMetrics + memoryMetrics + (pool.python?.metrics ?? [])
        return parts + sessionMetrics + [
            HealthMetric(
                "chard_worker_connected",
                "1 if the worker is connected to the broker",
                broker.connection.isConnected ? 1 : 0
            ),
            ended,
            HealthMetric(
                "chard_worker_duplicates_total",
                isCounter: true,
                "Deliveries of tasks that had already succeeded",
                Double(runs.totals.duplicates.load(ordering: .relaxed))
            ),
            HealthMetric("chard_worker_running", "Running tasks", Double(running)),
            HealthMetric("chard_worker_waiting", "Prefetched messages waiting for a slot", Double(counts.waiting)),
            HealthMetric(
                "chard_worker_held",
                "Delayed messages that the worker holds until they are due",
                Double(pool.heldCount.load(ordering: .relaxed))
            ),
            HealthMetric("chard_worker_threads", "Threads that run tasks", Double(counts.threads)),
            HealthMetric("chard_worker_slots", "Tasks that may run at once", Double(pool.size)),
            HealthMetric("chard_worker_stuck", "Abandoned tasks that are still running", Double(runs.stuck.all.count)),
            HealthMetric(
                "chard_worker_prefetch",
                "Limit on unacknowledged messages, by queue; 0 for no limit",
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
            "Finished task runs, by outcome",
            [
                sample("succeeded", runs.totals.succeeded), sample("failed", runs.totals.failed),
                sample("retried", runs.totals.retried), sample("rejected", runs.totals.rejected),
                sample("ignored", runs.totals.ignored), sample("revoked", runs.totals.revoked),
                sample("turned_away", runs.totals.turnedAway),
            ]
        )
    }
}
