import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Counts the tasks that pauses and concurrency limits hold, for `chard check`.
enum CheckFlow {
    /// Reports nothing as held if Redis or the broker fails. Their own checks report the failure.
    static func held(_ configuration: WorkerConfiguration) async -> HeldCounts {
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        guard let flow = try? celery.redactedFlow(),
            let (pauses, lines) = try? await withTimeout(
                .seconds(5),
                "reading pauses",
                { (try await flow.pauses(), try await flow.lines(limit: HeldCounts.mostLines)) }
            ), !pauses.isEmpty || !lines.isEmpty,
            let broker = try? await configuration.connectToBroker(name: "chard check")
        else { return HeldCounts() }
        let held = try? await HeldCounts(pauses: pauses, lines: lines) {
            try await broker.status(of: $0)?.messages ?? 0
        }
        broker.stop()
        return held ?? HeldCounts()
    }
}
