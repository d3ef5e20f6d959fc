import ChardIO
import Logging
import Synchronization

/// Leaves a fair queue's backlog in that queue while a Celery worker consumes it, because that cannot see parked tasks.
final class MixedFleetWatch: EngineComponent {
    let resources: EngineResources
    private let lines: WaitingLines
    private let nextChecks = Mutex<[Int: MonotonicTime]>([:])

    init(_ lines: WaitingLines) { (resources, self.lines) = (lines.resources, lines) }

    /// Call it once a second.
    func look() async {
        // On Redis, each check is a request to all workers.
        let interval = Duration.seconds(celery.broker.capabilities.contains(.celeryConsumers) ? 3 : 30)
        for lane in pool.consumed where lane.isFair.load(ordering: .relaxed) && lane.mayYield {
            let (due, isBusy) = (
                nextChecks.withLock { $0[lane.index] }, pool.runners.load(lane: lane.index).freeSlots == 0
            )
            guard due.map({ clock.now >= $0 && isBusy }) ?? true, !broker.isDraining.load(ordering: .relaxed) else {
                continue
            }
            nextChecks.withLock { $0[lane.index] = clock.now.advanced(by: interval) }
            do {
                try await check(lane)
            } catch {
                logger.debug("checking whether a Celery worker consumes \(lane.queue.name): \(error)")
            }
        }
    }

    private func check(_ lane: Lane) async throws {
        let (check, readsAhead) = (CeleryConsumerCheck(resources: resources), lane.readsAhead.load(ordering: .relaxed))
        var hasCelery = try await check.hasCelery(lane)
        // A Chard worker that is just subscribing looks the same, and returning a backlog is expensive.
        if hasCelery, readsAhead, celery.broker.capabilities.contains(.celeryConsumers) {
            try await clock.sleep(for: .milliseconds(200))
            hasCelery = try await check.hasCelery(lane)
        }
        if hasCelery, readsAhead {
            logger.notice("a Celery worker consumes \(lane.queue.name) too, so only prefetched tasks start fairly")
        }
        pool.setReadsAhead(!hasCelery, in: lane)
        guard hasCelery else { return }
        if readsAhead {
            // They were prefetched for reading ahead, and may wait behind a long task.
            await broker.waitForRequests()
            for (entry, _) in pool.runners.removeWaiting(lane: lane.index) {
                broker.giveBack(Delivery(entry, lane: lane))
            }
        }
        try await returnBacklog(of: lane)
    }

    private func returnBacklog(of lane: Lane) async throws {
        let (queue, holdingQueues) = (lane.queue.name, lines.permits.flow.holdingQueues)
        for key in lines.table.keys where key.lane == lane.index && key.line.keyed?.fair != nil {
            guard let number = lines.table.read(key, { $0.isAmongWaiters ? nil : $0.holdingQueue }) ?? nil else {
                continue
            }
            // Another worker may still be parking them.
            var left = try await holdingQueues.count(number, of: queue) ?? 0
            while left > 0, !Task.isCancelled {
                let moved = try await holdingQueues.restore(
                    from: ParkedMessage.holdingQueue(number, of: queue),
                    to: queue
                )
                left = moved == 0 ? 0 : left - moved
            }
        }
    }
}
