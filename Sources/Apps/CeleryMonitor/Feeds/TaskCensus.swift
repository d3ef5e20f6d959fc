import CeleryWorker

/// Checks the history's running and waiting tasks against the workers and the broker, because events can be missed.
struct TaskCensus: Sendable {
    private static let interval = Duration.seconds(1)
    /// The time that the events which a worker sent before its reply get to arrive.
    private static let eventDelay = Duration.seconds(2)

    private let monitor: Monitor

    init(_ monitor: Monitor) {
        self.monitor = monitor
    }

    /// Runs until it is cancelled.
    func run() async throws {
        var poller = WorkerPoller(monitor)
        var queues = QueueReconciler(monitor)
        while true {
            try await monitor.celery.clock.sleep(for: Self.interval)
            do {
                if let listings = try await poller.pollDueWorkers() {
                    try await monitor.celery.clock.sleep(for: Self.eventDelay)
                    try await monitor.reconcileTasks(with: listings)
                }
                try await queues.reconcile(with: monitor.broker.picture)
            } catch {
                monitor.logger.debug("cannot check running and waiting tasks: \(error)")
            }
        }
    }
}
