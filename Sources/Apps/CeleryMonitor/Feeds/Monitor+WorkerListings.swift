import ChardHistory
import ChardMonitorModel

extension Monitor {
    /// A task that started less than this many seconds before a listing is left to its events, which are more exact.
    private static let justStartedSeconds = 1.0

    /// Corrects the history by the tasks that workers have listed.
    func reconcileTasks(with listings: [WorkerListing]) async throws {
        guard fleet.isListening else { return }
        for listing in listings { try await reconcileTasks(ofWorkerIn: listing) }
        changes.announce(.tasks)
    }

    private func reconcileTasks(ofWorkerIn listing: WorkerListing) async throws {
        try await markLostTasks(of: listing.worker)

        let status = fleet.worker(listing.worker)
        let isOffline = status?.isOffline ?? false
        let isAlive = status?.isAlive ?? false
        if let tasks = listing.tasks, !isOffline {
            try await apply(listedTasks: tasks, of: listing, status: status)
        } else if !isAlive {
            try await history.loseSight(of: listing.worker, before: listing.time, now: now)
        }
    }

    /// Confirms the tasks that a worker has listed, and orphans its other tasks if the list is conclusive.
    ///
    /// - Parameter status: The worker's status, or nil if no event has mentioned the worker.
    private func apply(listedTasks tasks: [TaskRecord], of listing: WorkerListing, status: WorkerStatus?) async throws {
        let cutoff = listing.time - Self.justStartedSeconds
        try await history.confirm(tasks.filter { ($0.started ?? 0) < cutoff })

        // Of processes that share a name, only one has replied.
        if let status, status.isShared { return }
        // The reply may be from a new process, whose start would show that the missing tasks are lost.
        if fleet.isBehind(listing.worker, at: listing.time) { return }

        // Without events, nothing would report the end of the waiting tasks that the worker once listed.
        let mayHaveEvents = status?.areEventsOn ?? true
        try await history.loseSight(
            of: listing.worker,
            before: cutoff,
            startedOnly: mayHaveEvents,
            except: tasks.map(\.id)
        )
    }
}
