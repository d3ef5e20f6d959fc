import CeleryProtocol
import ChardServices
import Synchronization

extension Beat {
    var overlaps: OverlapGuard { OverlapGuard(store: store, sender: sender) }

    /// Keeps track of unfinished runs until it is cancelled. A search takes seconds, so it runs beside the sending.
    func watchRuns() async {
        await BackgroundLoop("checking the previous runs of periodic tasks", every: .seconds(1), for: sender.celery) {
            [self] _ in
            let entries = condition.withLock { $0.watched }
            guard !entries.isEmpty else { return nil }
            let pending = try await store.memory().pending
            try await withThrowingTaskGroup { group in
                for entry in entries where pending[entry.name] == nil {
                    group.addTask { _ = try await self.overlaps.refresh(entry) }
                }
                try await group.waitForAll()
            }
            return nil
        }.run()
    }
}
