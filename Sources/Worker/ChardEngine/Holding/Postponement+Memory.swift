import CeleryProtocol
import ChardIO
import HeapModule
import Synchronization

/// Passes the messages that wait in memory to the `Scheduler`, and counts them meanwhile.
extension Postponement {
    /// Holds a message that the gates are to check again after `wait`. It then waits behind the prefetched ones.
    func hold(_ run: TaskRun, for wait: Duration) {
        let time = Timestamp(microsecondsSince1970: clock.wallTime).advanced(by: wait)
        hold([DelayedMessage(entry: PriorityDispatch.Entry(run), time: time)], in: run.delivery.lane)
    }

    /// Holds a message in its place of the prefetch window until its ETA.
    func holdInWindow(_ run: TaskRun, until eta: Timestamp) {
        let delivery = run.delivery
        var message = delayedMessage(run, dueAt: eta)
        // If it started here, it would pass earlier tasks that are on their way through the turn queue.
        if delivery.frame.origin == .queue, !delivery.isTurn, delivery.lane.consumesDelays.load(ordering: .relaxed) {
            message.goesToTurnQueue = true
        }
        hold([message], in: delivery.lane)
    }

    /// Holds a message until its ETA, as Celery does. Other messages still arrive.
    func keep(_ run: TaskRun, until eta: Timestamp) {
        let delivery = run.delivery
        guard delivery.frame.origin != .delayQueue else { return broker.giveBack(delivery) }
        var message = delayedMessage(run, dueAt: eta)
        let isLong = Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime) > Celery.holdLimit
        message.isListed = isLong && record != nil && delivery.lane.queue.broadcast == nil
        message.isUnmoved = true
        pool.changeUnmovedCount(by: 1, in: delivery.lane)
        hold([message], in: delivery.lane)
    }

    /// Holds a message that an alarm keeps from being moved, until its ETA or the end of the alarm.
    func keepDuringAlarm(_ run: TaskRun, until eta: Timestamp) {
        keep(run, until: eta)
        // The alarm may have ended just before the message was held.
        if !pool.alarm.isActive { reconsider(run.delivery.lane) }
    }

    private func delayedMessage(_ run: TaskRun, dueAt eta: Timestamp) -> DelayedMessage {
        var message = DelayedMessage(PriorityDispatch.Entry(run), dueAt: eta)
        if run.delivery.lane.isPartition { message.entry.rank = .queued }
        if run.message.isCheapToKeep(with: message.entry) { message.entry.message = run.message }
        return message
    }

    func hold(_ messages: [DelayedMessage], in lane: Lane) {
        pool.heldCount.add(messages.count, ordering: .relaxed)
        guard !isClosing(lane) else {
            for delivery in forget(messages, in: lane) { broker.giveBack(delivery) }
            return
        }
        let wallTime = Timestamp(microsecondsSince1970: clock.wallTime)
        pool.runners.send(.delayed(messages, lane: lane.index, wallTime: wallTime))

        // `removeObsolete` may have come just before these messages.
        if messages.contains(where: { isObsolete($0, in: lane) }) {
            for delivery in removeAllObsolete(in: lane) { broker.giveBack(delivery) }
        }
    }

    /// Whether a shutdown or a handover returns all of a queue's messages.
    private func isClosing(_ lane: Lane) -> Bool {
        broker.isDraining.load(ordering: .relaxed) || lane.isReleasing.load(ordering: .relaxed)
    }

    private func isObsolete(_ message: DelayedMessage, in lane: Lane) -> Bool {
        isClosing(lane) || message.entry.epoch != lane.epoch.load(ordering: .relaxed)
    }

    /// Removes the messages that cannot start in this worker any more, so that it neither keeps nor lists them. They
    /// become obsolete together, so the first one shows whether to search.
    func removeObsolete(in lane: Lane) -> [Delivery] {
        let first = pool.runners.read { $0.delays.messages[lane.index]?.min }
        guard let first, isObsolete(first, in: lane) else { return [] }
        return removeAllObsolete(in: lane)
    }

    private func removeAllObsolete(in lane: Lane) -> [Delivery] {
        let removed = pool.runners.change { $0.removeDelayed(lane: lane.index) { isObsolete($0, in: lane) } }
        return forget(removed, in: lane)
    }

    /// Decides again where the messages from `keep` wait.
    func reconsider(_ lane: Lane) {
        forget(pool.runners.change { $0.reconsiderDelayed(lane: lane.index) }, in: lane)
    }

    /// Stops counting messages that have left the scheduler's delays, and returns their deliveries.
    @discardableResult
    func forget(_ messages: [DelayedMessage], in lane: Lane) -> [Delivery] {
        pool.changeUnmovedCount(by: -messages.count(where: \.isUnmoved), in: lane)
        pool.heldCount.subtract(messages.count, ordering: .relaxed)
        return messages.map { Delivery($0.entry, lane: lane) }
    }

    /// The tasks with a future ETA that this worker holds or has delayed, in no order.
    package var scheduled: [HeldTasks.Entry] {
        var tasks = held.all()
        for (queueIndex, messages) in pool.runners.read(\.delays.messages) {
            for delayed in messages.unordered {
                let entry = delayed.entry
                guard let eta = entry.eta,
                    let message = entry.message ?? (try? context.decode(Delivery(entry, lane: pool.lanes[queueIndex])))
                else { continue }
                tasks.append(.init(id: message.id, eta: eta, content: .held(message), isListed: delayed.isListed))
            }
        }
        return tasks
    }
}
