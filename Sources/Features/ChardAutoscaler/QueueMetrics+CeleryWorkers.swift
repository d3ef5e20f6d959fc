import ChardBroker

extension QueueMetrics {
    /// The metrics with what Celery's workers report added, if the broker does not see those workers.
    func includingCeleryWorkers(among workers: [WorkerGauge.Reading]) -> QueueMetrics {
        guard let uncounted else { return self }
        let celeryWorkers = workers.filter { !$0.isChard && $0.queues.contains(name) }
        guard !celeryWorkers.isEmpty else { return self }

        var metrics = self
        metrics.consumers? += celeryWorkers.count
        // This is an upper bound. Too high a number only keeps replicas for longer.
        metrics.unacknowledged? += uncounted.maxHeld

        // A worker counts its tasks by name, not by queue, so its rate is divided evenly. The sum over its queues is
        // right.
        let rates = celeryWorkers.compactMap { worker in worker.startRate.map { $0 / Double(worker.queues.count) } }
        if let finishRate, rates.count == celeryWorkers.count {
            let totalRate = rates.reduce(finishRate, +)
            metrics.finishRate = totalRate
            metrics.arrivalRate = uncounted.growthRate.map { max(0, totalRate + $0) }
        } else {
            metrics.finishRate = nil
            metrics.arrivalRate = nil
        }
        return metrics
    }
}
