import CeleryProtocol
import Synchronization

/// Adds and cancels consumers for the remote control commands.
extension WorkerCore {
    /// Starts consuming a queue for `add_consumer`. A queue that is not in queues.yaml gets the defaults.
    func addConsumer(_ queue: QueueSettings) {
        if let partitions, partitions.settings.exchange == queue.name { return partitions.pause(false) }
        pool.consume(queue)
        // Until now, the worker may have had only broadcast queues, to which no limits apply.
        flow.followRules()
    }

    /// Stops consuming a queue for `cancel_consumer`. Running tasks continue, and prefetched messages are requeued.
    func cancelConsumer(_ queue: String) {
        if let partitions, partitions.settings.exchange == queue { return partitions.pause(true) }
        guard let lane = pool.lanes.all.first(where: { $0.queue.isCalled(queue) }) else { return }
        pool.cancel(lane)
        background.add { [self] in
            // A pause cancels consumers too, and this worker may not have loaded that pause yet.
            try? await flow.followPauses()
            if lane.isPaused.load(ordering: .relaxed) {
                return lane.wasCancelledByPause.store(true, ordering: .relaxed)
            }
            await flow.waitingTasks.run(afterCancelling: lane)
        }
    }

    /// Throws for a single partition. The workers assign partitions among themselves, so a command can only select all
    /// of them, by the name of their exchange.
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
