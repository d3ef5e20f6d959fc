import ChardIO
import Synchronization

/// Starts a serial partition's next task only when no earlier one can run again.
///
/// An earlier task can run again until the broker has confirmed its acknowledgement, and while it has a retry in the
/// partition's turn queue (``OrderedRetries``).
struct PartitionOrder: EngineComponent {
    /// How long a message waits after the turn queue could not be read.
    private static let fetchRetryDelay = Duration.milliseconds(500)

    let runs: Runs
    var resources: EngineResources { runs.resources }

    /// Returns whether a message that has got the partition's slot may go on. If not, its slot has been freed.
    func admit(_ entry: PriorityDispatch.Entry, as delivery: Delivery) async -> Bool {
        guard !delivery.isOrderedRetry else { return admitRetry(entry, as: delivery) }
        // A message in a line was admitted before it joined that line, unless a failed fetch has held it in place.
        if let turn = delivery.turn, turn.key.line != WaitingLines.inPlace { return true }
        guard resources.embedding?.hasOneMessage != true else { return true }
        let lane = delivery.lane
        let isMarker = RetryMarker.matches(delivery)
        // On a new channel, the previous owner may have left a retry.
        guard isMarker || lane.retryFreeEpoch.load(ordering: .relaxed) != delivery.epoch else { return true }

        // If it has to wait again, it does so without this turn.
        var entry = entry
        entry.turn = nil
        let reply = await broker.fetch(from: ParkedMessage.turns(of: lane.queue.name), lane: lane)
        switch reply {
        case _ where !delivery.isCurrent:
            // On the next channel, another worker may be the active consumer.
            if case .message(let retry) = reply { broker.giveBack(Delivery(retry, lane: lane)) }
        case .nothing:
            lane.retryFreeEpoch.store(delivery.epoch, ordering: .relaxed)
            guard isMarker else { return true }
            outbox.answer(delivery, .acknowledge)
        case .message(let retry):
            lane.retryFreeEpoch.store(Lane.noEpoch, ordering: .relaxed)
            pool.runners.change { $0.dispatch.prepend([retry, entry], lane: lane.index) }
            // This requeues both if a handover has begun meanwhile.
            runs.lines.add(.delivered, to: lane)
        case .unavailable:
            runs.lines.holdInPlace(entry, in: lane, for: Self.fetchRetryDelay)
        }
        runs.release.release(delivery, nil)
        return false
    }

    /// Reopens the partition's channel before a retry starts, if the messages behind it have used half of the consumer
    /// timeout. The broker would otherwise close it during an attempt, and without Redis that attempt would run again,
    /// or another worker would start the later tasks.
    private func admitRetry(_ entry: PriorityDispatch.Entry, as delivery: Delivery) -> Bool {
        let lane = delivery.lane
        guard !pool.mayMove, let oldest = pool.runners.load(lane: lane.index).oldest else { return true }
        let age = Duration.nanoseconds(clock.now.nanoseconds(since: oldest))
        guard age > celery.consumerTimeouts.timeout(of: lane.queue) / 2 else { return true }

        var entry = entry
        entry.turn = nil
        runs.lines.holdInPlace(entry, in: lane, for: Self.fetchRetryDelay)
        broker.submit(.reopen(lane, epoch: delivery.epoch))
        runs.release.release(delivery, nil)
        return false
    }

    /// Blocks the run's partition until the broker has confirmed its acknowledgement, or the run has ended without one.
    /// Other queues can use its slot meanwhile.
    func block(behind run: TaskRun) {
        let queueIndex = run.delivery.lane.index
        let runners = pool.runners
        runners.changeUnconfirmed(by: 1, lane: queueIndex)
        run.afterAcknowledgement { _ in runners.changeUnconfirmed(by: -1, lane: queueIndex) }
    }
}
