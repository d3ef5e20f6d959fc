import ChardBroker

extension QueueMetrics {
    /// Adds what Celery's workers report, if the broker does not see them.
    func includingCeleryWorkers(among workers: [WorkerGauge.Reading]) -> QueueMetrics {
        guard let uncounted else { return self }
        let celery = workers.filter { !$0.isChard && $0.queues.contains(name) }
        guard !celery.isEmpty else { return self }
        var all = self
        all.consumers? += celery.count
        // Too high a number only keeps replicas for longer.
        all.unacknowledged? += uncounted.mostHeld
        // A worker counts its tasks by name, not by queue. The sum over its queues is right.
        let rates = celery.compactMap { worker in worker.startRate.map { $0 / Double(worker.queues.count) } }
        all.finishRate = rates.count == celery.count ? finishRate.map { rates.reduce($0, +) } : nil
        all.arrivalRate = all.finishRate.flatMap { finished in uncounted.growthRate.map { max(0, finished + $0) } }
        return all
    }
}
