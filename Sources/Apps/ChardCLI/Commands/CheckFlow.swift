import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Counts the tasks that pauses and concurrency limits hold, for `chard check`.
enum CheckFlow {
    /// Returns empty counts if Redis or the broker fails, because their own checks report that failure.
    static func held(_ configuration: WorkerConfiguration) async -> HeldCounts {
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        guard let flow = try? celery.redactedFlow() else { return HeldCounts() }

        let snapshot = try? await withTimeout(.seconds(5), "reading pauses") {
            let pauses = try await flow.pauses()
            let lines = try await flow.lines(limit: HeldCounts.mostLines)
            return (pauses: pauses, lines: lines)
        }
        guard let (pauses, lines) = snapshot, !pauses.isEmpty || !lines.isEmpty else { return HeldCounts() }

        guard let broker = try? await configuration.connectToBroker(name: "chard check") else { return HeldCounts() }
        let held = try? await HeldCounts(pauses: pauses, lines: lines) { queue in
            try await broker.status(of: queue)?.messages ?? 0
        }
        broker.stop()
        return held ?? HeldCounts()
    }
}
