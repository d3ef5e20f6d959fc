import CoreMetrics
import Synchronization

extension Celery {
    /// The program's swift-metrics backend, if it has set one up.
    package var metricsFactory: (any MetricsFactory)? {
        let factory = MetricsSystem.factory
        return factory is NOOPMetricsHandler ? nil : factory
    }
}

/// Records run times in the program's swift-metrics backend. A task gets its timer when it first runs.
final class RuntimeTimers: Sendable {
    private let factory: any MetricsFactory
    private let timers = Mutex<[String: CoreMetrics.Timer]>([:])

    /// Returns nil if the program has no metrics backend.
    init?(_ celery: Celery) {
        guard let factory = celery.metricsFactory else { return nil }
        self.factory = factory
    }

    /// Records one run time. A time of 0 means that the run never began, and is ignored.
    func record(_ nanoseconds: Int64, of task: String) {
        guard nanoseconds > 0 else { return }
        let timer = timers.withLock { timers in
            if let timer = timers[task] { return timer }
            let timer = CoreMetrics.Timer(
                label: "chard_worker_task_seconds",
                dimensions: [("task", task)],
                preferredDisplayUnit: .seconds,
                factory: factory
            )
            timers[task] = timer
            return timer
        }
        timer.recordNanoseconds(nanoseconds)
    }
}
