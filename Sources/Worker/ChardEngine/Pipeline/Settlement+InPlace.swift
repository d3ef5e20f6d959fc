import ChardIO
import Synchronization

extension TaskRun {
    /// Whether it keeps its message after `Throttled`. A retry would be behind the partition's later tasks.
    ///
    /// A message that is acknowledged already is sent again instead, because a crash would lose the only copy.
    func waitsInPlace(_ resources: EngineResources) -> Bool {
        delivery.lane.isPartition && known.rules.delivery == .atLeastOnce && delivery.hold == nil
            && resources.embedding?.hasOneMessage != true
    }
}

extension Settlement {
    /// A handover waits for the message, so the wait must not notice it much later.
    private static let handoverCheck = Duration.milliseconds(250)

    /// Blocks the partition, and then starts the message again before all others. Other lanes can use the slot.
    func restart(_ delivery: Delivery, after delay: Duration) {
        let lane = delivery.lane
        let end = clock.now.advanced(by: delay)
        pool.runners.setBlocked(true, lane: lane.index)
        clock.spawn { [self] in
            defer { pool.runners.setBlocked(false, lane: lane.index) }
            while delivery.isCurrent {
                if broker.isDraining.load(ordering: .relaxed) || lane.isReleasing.load(ordering: .relaxed) {
                    return broker.giveBack(delivery)
                }
                let left = Duration.nanoseconds(end.nanoseconds(since: clock.now))
                guard left > .zero else { return pool.runners.push(delivery.redelivery, lane: lane.index) }
                try? await clock.sleep(for: min(left, Self.handoverCheck))
            }
        }
    }
}
