import CeleryProtocol
import Synchronization

/// Consumers that operators add and cancel.
extension WorkerCore {
    /// `add_consumer`; a queue that queues.yaml does not know gets its defaults.
    func addConsumer(_ queue: QueueSettings) {
        if let partitions, partitions.settings.exchange == queue.name { return partitions.pause(false) }
        pool.consume(queue)
        // The worker may have had no queue to which limits apply, only broadcasts.
        flow.followRules()
    }

    /// `cancel_consumer`. Running tasks continue, and prefetched messages are requeued.
    func cancelConsumer(_ queue: String) {
        if let partitions, partitions.settings.exchange == queue { return partitions.pause(true) }
        guard let lane = pool.lanes.all.first(where: { $0.queue.isCalled(queue) }) else { return }
        pool.cancel(lane)
        background.add { [self] in
            // This worker may not have loaded the pause yet.
            try? await flow.followPauses()
            if lane.isPaused.load(ordering: .relaxed) {
                return lane.wasCancelledByPause.store(true, ordering: .relaxed)
            }
            await flow.waitingTasks.run(afterCancelling: lane)
        }
    }

    /// Throws for a single partition. The workers assign partitions among themselves, so a command can only select all of them, by
    /// the name of their exchange.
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
