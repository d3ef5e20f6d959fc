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
    func checkDueQueues() async {
        for lane in pool.consumed where lane.isFair.load(ordering: .relaxed) && lane.mayYield {
            guard isDue(lane), !broker.isDraining.load(ordering: .relaxed) else { continue }
            scheduleCheck(of: lane, after: Self.interval)
            do {
                try await check(lane)
            } catch {
                logger.debug("checking whether a Celery worker consumes \(lane.queue.name): \(error)")
            }
        }
    }

    private func isDue(_ lane: Lane) -> Bool {
        guard let nextCheck = nextChecks.withLock({ $0[lane.index] }) else { return true }
        let isBusy = pool.runners.load(lane: lane.index).freeSlots == 0
        return isBusy && clock.now >= nextCheck
    }

    private func scheduleCheck(of lane: Lane, after delay: Duration) {
        nextChecks.withLock { $0[lane.index] = clock.now.advanced(by: delay) }
    }

    /// Finds out whether a Celery worker consumes a queue. Returning a backlog is expensive, so the workers confirm the
    /// broker's counts if they can be asked.
    ///
    /// - Parameter wasFound: Whether the last check has found one.
    private func searchForCelery(in lane: Lane, wasFound: Bool) async throws -> Bool {
        let check = CeleryConsumerCheck(context: context)
        if celery.broker.capabilities.contains(.celeryConsumers) {
            let consumers = try await check.consumers(of: lane.queue.name) ?? 0
            let isSuspected = try await check.isAmong(consumers, of: lane) ?? false
            guard isSuspected else { return false }
            // Reading ahead cancels consumers, which a quorum queue continues to count, so its counts prove nothing.
            let countsDecide = !configuration.worker.remoteControl && lane.queue.kind != .quorum
            if wasFound || countsDecide { return true }
        }
        scheduleCheck(of: lane, after: Self.longInterval)
        return try await check.askWorkers(lane)
    }

    private func check(_ lane: Lane) async throws {
        let readsAhead = lane.readsAhead.load(ordering: .relaxed)
        let hasCelery = try await searchForCelery(in: lane, wasFound: !readsAhead)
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
        let (backlog, isParking) = pool.runners.read { scheduler in
            (scheduler.fairBacklog(lane: lane.index), scheduler.isParking(lane: lane.index))
        }
        // The next call returns the messages that are still on their way to a holding queue.
        if isParking { nextChecks.withLock { $0[lane.index] = nil } }
        for number in backlog {
            // Only the counted messages are moved, because another worker may still be parking more.
            var remaining = try await holdingQueues.count(number, of: queue) ?? 0
            let source = ParkedMessage.holdingQueue(number, of: queue)
            while remaining > 0, !Task.isCancelled {
                let moved = try await holdingQueues.restore(from: source, to: queue)
                if moved == 0 { break }
                remaining -= moved
            }
        }
    }
}
