import CeleryProtocol
import ChardStores

/// Markers, which show whether a run is still in a queue that is never empty.
///
/// A marker is a task that every worker has, sent behind the run with the same priority. Once it has a result, the run
/// has left the queue.
extension RunFinder {
    /// The lowest priority on a Redis broker, where 0 is the highest.
    private static let lowestRedisPriority: UInt8 = 9
    private static let markerConfirmTimeout = Duration.seconds(10)

    /// Sends a marker, and returns its task ID. Without a result backend, it sends none and returns nil.
    func sendMarker(behind run: CurrentRun, of entry: BeatEntry) async throws -> String? {
        guard celery.results != nil else { return nil }

        var options = SendOptions()
        options.id = run.marker
        options.queue = run.queue
        options.priority = hasUnknownPriority(entry) ? Self.lowestRedisPriority : entry.options.priority
        options.serializer = entry.options.serializer
        options.ignoreResult = false
        options.shadow = "chard.beat.marker"
        options.confirmTimeout = Self.markerConfirmTimeout
        return try await celery.send("celery.accumulate", options).id
    }

    /// Whether only the app knows the priority of the entry's runs on a Redis broker. The marker then needs the lowest
    /// to stay behind them.
    private func hasUnknownPriority(_ entry: BeatEntry) -> Bool {
        guard !entry.options.hasPriority, celery.configuration.broker.isRedis, let appSender = celery.appSender else {
            return false
        }
        return appSender.builds(entry.task, as: BeatSender.appRole(for: entry, celery, isWatched: true))
    }
}
