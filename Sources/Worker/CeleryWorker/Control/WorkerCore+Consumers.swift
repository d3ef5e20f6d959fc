import CeleryProtocol
import Synchronization

/// Consumers that operators begin and end.
extension WorkerCore {
    /// `add_consumer`; a queue that queues.yaml does not know gets its defaults.
    func addConsumer(_ queue: QueueSettings) {
        if let partitions, partitions.settings.exchange == queue.name { return partitions.pause(false) }
        pool.consume(queue)
        // The worker may have had no queue to which limits apply, only broadcasts.
        flow.keepOrderIfNeeded()
    }

    /// `cancel_consumer`. What runs goes on, what waits goes back to the queue.
    func cancelConsumer(_ queue: String) {
        if let partitions, partitions.settings.exchange == queue { return partitions.pause(true) }
        guard let lane = pool.lanes.all.first(where: { $0.queue.isCalled(queue) }) else { return }
        pool.cancel(lane)
        Task {
            // The pause may be news that has not come here yet.
            try? await flow.followPauses()
            if lane.isPaused.load(ordering: .relaxed) { lane.wasCancelledByPause.store(true, ordering: .relaxed) }
        }
    }

    /// Whether a control command may begin or end the consumer of a queue by itself: partitions are shared among the
    /// workers, so only all of them at once can be left or joined, by the name of their exchange.
    func checkIsNoPartition(_ queue: String) throws(ExceptionRecord) {
        guard let partitions, partitions.settings.partition(named: queue) != nil else { return }
        throw .valueError(
            """
            \(queue) is a single partition, which the workers assign among themselves; use the exchange name \
            \(partitions.settings.exchange) to select all partitions
            """
        )
    }
}
