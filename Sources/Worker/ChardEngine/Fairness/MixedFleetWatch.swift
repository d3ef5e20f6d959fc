import ChardIO
import Logging
import Synchronization

/// Leaves a fair queue's backlog in that queue while a Celery worker consumes it, because a Celery worker cannot see
/// parked tasks.
final class MixedFleetWatch: EngineComponent {
    /// The time between two checks of a queue.
    private static let interval = Duration.seconds(3)
    /// The time until the next check, after one that has asked all workers.
    private static let longInterval = Duration.seconds(15)

    let resources: EngineResources
    private let holdingQueues: BrokerHoldingQueues
    /// When each queue is checked next, by the queue's index.
    private let nextChecks = Mutex<[Int: MonotonicTime]>([:])

    init(_ resources: EngineResources, _ holdingQueues: BrokerHoldingQueues) {
        self.resources = resources
        self.holdingQueues = holdingQueues
    }

    /// Checks the fair queues that are due. After the first check, only busy queues are checked. Call it once a second.
    func look() async {
        for lane in pool.consumed where lane.isFair.load(ordering: .relaxed) && lane.mayYield {
            let due = nextChecks.withLock { $0[lane.index] }
            let isBusy = pool.runners.load(lane: lane.index).freeSlots == 0
            let isDue = due.map { clock.now >= $0 && isBusy } ?? true
            guard isDue, !broker.isDraining.load(ordering: .relaxed) else { continue }

            nextChecks.withLock { $0[lane.index] = clock.now.advanced(by: Self.interval) }
            do {
                try await check(lane)
            } catch {
                logger.debug("checking whether a Celery worker consumes \(lane.queue.name): \(error)")
            }
        }
    }

    /// Whether a Celery worker consumes a queue. Returning a backlog is expensive, so the workers confirm the broker's
    /// counts if they can be asked.
    ///
    /// - Parameter isKnown: Whether the last check has found one.
    private func hasCelery(_ lane: Lane, isKnown: Bool) async throws -> Bool {
        let check = CeleryConsumerCheck(context: context)
        if celery.broker.capabilities.contains(.celeryConsumers) {
            let count = try await check.consumers(of: lane.queue.name) ?? 0
            guard try await check.isAmong(count, of: lane) == true else { return false }
            // Reading ahead cancels consumers, which a quorum queue continues to count, so its counts prove nothing.
            if isKnown || (!configuration.worker.remoteControl && lane.queue.kind != .quorum) { return true }
        }
        nextChecks.withLock { $0[lane.index] = clock.now.advanced(by: Self.longInterval) }
        return try await check.askWorkers(lane)
    }

    private func check(_ lane: Lane) async throws {
        let readsAhead = lane.readsAhead.load(ordering: .relaxed)
        let hasCelery = try await hasCelery(lane, isKnown: !readsAhead)
        pool.setReadsAhead(!hasCelery, in: lane)
        guard hasCelery else { return }
        if readsAhead {
            logger.notice("a Celery worker consumes \(lane.queue.name) too, so only prefetched tasks start fairly")
            // The messages that were read ahead may wait behind a long task.
            await pool.returnPrefetched(of: lane)
        }
        try await returnBacklog(of: lane)
    }

    private func returnBacklog(of lane: Lane) async throws {
        let queue = lane.queue.name
        for number in pool.runners.read({ $0.fairBacklog(lane: lane.index) }) {
            // Only the counted messages are moved, because another worker may still be parking more.
            var remaining = try await holdingQueues.count(number, of: queue) ?? 0
            while remaining > 0, !Task.isCancelled {
                let moved = try await holdingQueues.restore(
                    from: ParkedMessage.holdingQueue(number, of: queue),
                    to: queue
                )
                remaining = moved == 0 ? 0 : remaining - moved
            }
        }
    }
}
