import CeleryProtocol
import ChardServices
import Synchronization

extension Beat {
    var overlaps: OverlapGuard { OverlapGuard(store: store, sender: sender) }

    /// Keeps track of unfinished runs until the task is cancelled. A search takes seconds, so it runs beside the
    /// sending.
    func watchRuns() async {
        let loop = BackgroundLoop(
            "checking the previous runs of periodic tasks",
            every: .seconds(1),
            for: sender.celery
        ) { [self] _ in
            try await refreshRuns()
            return nil
        }
        await loop.run()
    }

    /// Searches for the current run of each watched entry, unless a run of that entry is still being sent.
    private func refreshRuns() async throws {
        let entries = condition.withLock { $0.watched }
        guard !entries.isEmpty else { return }

        let pending = try await store.memory().pending
        try await withThrowingTaskGroup { group in
            for entry in entries where pending[entry.name] == nil {
                group.addTask { _ = try await self.overlaps.refresh(entry) }
            }
            try await group.waitForAll()
        }
    }
}
