import CeleryProtocol
import ChardStores

/// Finds the runs that a backfill must send again.
///
/// Unlike `check`, it asks about many runs at once and gives its verdict in one call. It therefore sends no markers,
/// and reports no run as lost while there is any doubt.
extension RunFinder {
    /// The runs among `ids` that certainly no longer exist.
    ///
    /// - Parameter ids: Runs that have no result, and are neither delayed nor processes.
    func lostRuns(among ids: [String], of entry: BeatEntry, in queue: String) async throws -> Set<String> {
        var missing = Set(ids)
        // One search can miss a message that is moving between a queue and a worker, so it is repeated.
        for _ in 0..<CurrentRun.missesUntilEnded where !missing.isEmpty {
            missing = try await absentFromQueueAndWorkers(missing, queue: queue)
        }

        var lost: Set<String> = []
        for id in missing {
            let state = try await waitingState(ofRun: id, of: entry, in: queue)
            if state != .parked { lost.insert(id) }
        }
        return lost
    }

    /// Searches once, and returns the runs that can be neither in the queue nor on a worker.
    private func absentFromQueueAndWorkers(_ ids: Set<String>, queue: String) async throws -> Set<String> {
        let occupancy = try await occupancy(of: queue)
        if occupancy.messages > 0 { return [] }

        let replies = await inspector.queryTasks(Array(ids))
        let unreported = ids.subtracting(replies.holders.keys)
        let mayHaveConsumers = occupancy.consumers > 0 || !countsAllConsumers
        guard !unreported.isEmpty, mayHaveConsumers else { return unreported }

        // A run may be on a consumer that did not reply.
        if await celery.mayHaveSilentHolder(of: queue, besides: replies.repliers) { return [] }
        if await inspector.consumerCount(of: queue, among: replies.repliers) < occupancy.consumers { return [] }

        return unreported.subtracting(await inspector.scheduledTaskIDs())
    }
}
