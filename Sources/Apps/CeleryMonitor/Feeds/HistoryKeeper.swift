import CeleryWorker
import ChardHistory
import ChardServices

/// Keeps the history within its limits, a small step at a time, so that events need not wait long.
struct HistoryKeeper: Sendable {
    let history: History
    let celery: Celery

    func run() async {
        await BackgroundLoop("pruning the monitor's history", every: .seconds(5), for: celery) { _ in
            guard history.isWriter, try await history.prune(now: celery.clock.seconds) else { return nil }
            return .milliseconds(50)
        }.run()
    }
}
