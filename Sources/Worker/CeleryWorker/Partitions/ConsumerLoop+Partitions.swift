import ChardIO
import Logging
import Synchronization

/// Handing partitions over without changing the order of their messages; see `PartitionReleases`.
extension ConsumerLoop {
    private static let look: Int64 = 20_000_000

    func isPartition(_ channel: UInt16) -> Bool {
        guard let index = Lane.index(ofChannel: channel), index < trackers.count else { return false }
        return parts.pool.lanes[index].isPartition
    }

    /// Whether the broker delivers the queue's messages here. It may be out of reach. The consumer of a partition may still wait for the one
    /// before it to go.
    func isServed(_ lane: Lane) -> Bool {
        guard !absent.contains(lane.index) else { return false }
        return !lane.isPartition || lane.index < trackers.count && trackers[lane.index].hasReceived
    }

    /// Begins to hand a partition over. The lane is marked as releasing and not consumed already.
    func release(_ lane: Lane) {
        guard consumers.isOpen(lane.index), session.connection != nil else {
            return lane.isReleasing.store(false, ordering: .relaxed)
        }
        releases.begin(lane.index)
        setWaitingAside(lane)
    }

    /// Returns its messages together, which keeps their order. Its channel then opens again, without a consumer.
    func pausePartition(_ lane: Lane) {
        guard consumers.hasConsumer(lane.index) || trackers[lane.index].unanswered > 0 else { return }
        lane.isReleasing.store(true, ordering: .relaxed)
        release(lane)
        releases.reopen(lane.index)
    }

    /// Begins to hand over all partitions, for the worker ends; returns how many messages wait for that.
    func releasePartitions() -> Int {
        for lane in parts.pool.consumed where lane.isPartition {
            lane.isReleasing.store(true, ordering: .relaxed)
            lane.isConsumed.store(false, ordering: .relaxed)
            release(lane)
        }
        return releases.all.reduce(0) { $0 + releases.setAside(of: $1) }
    }

    /// A partition's messages return together, or the later ones would be in front of this one.
    func settingAsideIfRequeued(_ item: Outbox.Item) -> Outbox.Item {
        guard item.answer == .requeue, releases.contains(item.lane),
            parts.pool.lanes[item.lane].epoch.load(ordering: .relaxed) == item.epoch
        else { return item }
        releases.setAside(1, lane: item.lane)
        var item = item
        item.answer = .none
        return item
    }

    /// Hands over what can be handed over now, and consumes again what has come back. Called after acknowledgements
    /// were sent; returns when it wants to be called again.
    func handOver(_ now: MonotonicTime) -> MonotonicTime {
        for index in releases.all {
            let lane = parts.pool.lanes[index]
            setWaitingAside(lane)
            // A task may run although its message is answered (at_most_once) or was lost with an earlier connection.
            guard trackers[index].unanswered == releases.setAside(of: index),
                parts.pool.runners.running(lane: index) == 0
            else { continue }
            // The next owner must not find receipts of this one.
            guard !acknowledgements.isConfirming(lane: index) else { continue }
            session.connection?.closeChannel(lane.channel)
            endRelease(lane)
        }
        // What the closed channel had delivered is still read by its number: that must be over.
        if let connection = session.connection, !connection.hasInput {
            for index in releases.takeReopening() {
                let lane = parts.pool.lanes[index]
                if lane.isConsumed.load(ordering: .relaxed) { pursue(consumers.goal(of: lane), lane) }
                // The session has had its turn, and a consumer on Redis fetches in the next one.
                parts.broker.waker.wake()
            }
        }
        return releases.isBusy ? now.advanced(byNanoseconds: Self.look) : .distantFuture
    }

    /// The lane's channel is closed; what had been delivered is the broker's again.
    func endRelease(_ lane: Lane) {
        let count = releases.setAside(of: lane.index)
        consumers.forgetChannel(of: lane)
        releases.end(lane.index)
        lane.isReleasing.store(false, ordering: .relaxed)
        logger.info("partition \(lane.queue.name) handed over; requeued \(count.counted("message"))")
    }

    private func setWaitingAside(_ lane: Lane) {
        let waiting = parts.intake.removeWaiting(lane: lane.index).count(where: \.isCurrent)
        if waiting > 0 { releases.setAside(waiting, lane: lane.index) }
    }
}
