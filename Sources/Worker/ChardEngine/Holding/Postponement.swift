import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Delays messages: briefly in memory, and longer in the broker. If a kill could double a move, only the messages that
/// the broker's consumer timeout would take back are moved.
package final class Postponement: EngineComponent {
    package let resources: EngineResources
    /// The delayed tasks, for `inspect`.
    package let held = HeldTasks()
    package var listing: DelayedTaskListing { DelayedTaskListing(resources) }
    let waits: MemoryWaits
    private let mover: MessageMover
    private let moveLock = MoveLock()
    /// How many messages wait for `moveLock`.
    private let queuedMoves = Atomic<Int>(0)
    /// Further messages keep their places in the prefetch window, so that all are moved within the consumer timeout.
    private static let maxQueuedMoves = 10_000
    /// The list of delayed tasks in Redis. Nil without Redis.
    let record: DelayedTaskRecord?
    /// How many messages from a delay queue are held in memory. They do not count against the prefetch.
    private let heldFromDelayQueue = Atomic<Int>(0)
    private static let maxHeldFromDelayQueue = 500
    /// How soon a message that is held in memory notices a shutdown.
    private static let shutdownPollInterval = Duration.milliseconds(250)

    init(_ mover: MessageMover, _ revocations: Revocations) {
        resources = mover.resources
        self.mover = mover
        waits = MemoryWaits(mover.pool, mover.broker)
        record = DelayedTaskRecord(mover.resources, revocations)
    }

    /// Delays a message until its ETA.
    func postpone(_ run: TaskRun, until eta: Timestamp) async {
        let delivery = run.delivery
        let message = run.message
        let wait = Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime)
        if !pool.mayMove, endsWellWithinConsumerTimeout(wait, of: delivery), pool.mayKeepCountdown(in: delivery.lane) {
            events.announce(run)
            let number = held.hold(message, eta: eta)
            return keepUntilDue(run, for: wait) { [held] in held.remove(number) }
        }

        let isSoon = wait <= Celery.holdLimit
        let isShared = delivery.lane.queue.broadcast == nil
        // A longer delay is in the shared listing from the start of its move.
        let isListed = isShared && (!isSoon || delivery.frame.origin == .delayQueue)
        let number = held.hold(message, eta: eta, isListed: isListed)

        if isSoon, delivery.frame.origin == .delayQueue {
            if await holdFromDelayQueue(run, for: wait, ended: { held.remove(number) }) { return }
        } else if isSoon, pool.mayHold(in: delivery.lane) {
            hold(run, for: wait, rank: .due) { [held] in held.remove(number) }
            return
        }
        await moveToDelayQueue(run, until: eta, wait: wait, heldAs: number, isListed: isListed)
    }

    /// Whether a wait leaves half of the consumer timeout for the task to get a slot and to run.
    private func endsWellWithinConsumerTimeout(_ wait: Duration, of delivery: Delivery) -> Bool {
        let now = clock.now
        let age = Duration.nanoseconds(now.nanoseconds(since: delivery.receivedAt ?? now))
        return age + wait <= celery.consumerTimeouts.timeout(of: delivery.lane.queue) / 2
    }

    /// Moves a message to a delay queue, and updates the lists of delayed tasks.
    private func moveToDelayQueue(
        _ run: TaskRun,
        until eta: Timestamp,
        wait: Duration,
        heldAs number: Int,
        isListed: Bool
    ) async {
        let delivery = run.delivery
        let message = run.message
        let isSoon = wait <= Celery.holdLimit
        let info = TaskInfo(context: context).kept(message)
        record?.add(message.id, dueIn: wait, eta: eta, info: info, lane: delivery.lane)

        // Monitors cannot see into delay queues, so they get the event now. They already know about a retry.
        var headers: CeleryMap = [:]
        if events.isEnabled, message.retries == 0, !message.isTold {
            events.received(message, from: delivery.lane.queue.name)
            headers[TaskMessage.toldHeader] = true
        }

        let isMoved = await delayInBroker(run, adding: headers, for: wait, isPrecise: isSoon)
        held.remove(number)
        if isMoved {
            let hop = isSoon ? wait : celery.hop(of: wait)
            let isShared = delivery.lane.queue.broadcast == nil
            let isInListedBroker = isShared && celery.broker.capabilities.contains(.exactDelays)
            held.putOff(message.id, eta: eta, info: info, for: hop, isListed: isListed || isInListedBroker)
        }
    }

    /// Waits in memory for the rest of a delay, and then moves the message to the turn queue. Returns false at once if
    /// too many messages are held.
    private func holdFromDelayQueue(_ run: TaskRun, for wait: Duration, ended: () -> Void) async -> Bool {
        defer { heldFromDelayQueue.subtract(1, ordering: .relaxed) }
        guard heldFromDelayQueue.add(1, ordering: .relaxed).newValue <= Self.maxHeldFromDelayQueue else { return false }
        let deadline = clock.now.advanced(by: wait)
        // A shutdown waits for this message, so the delay ends early when one begins.
        while clock.now < deadline, !broker.isDraining.load(ordering: .relaxed) {
            let remaining = Duration.nanoseconds(deadline.nanoseconds(since: clock.now))
            try? await clock.sleep(for: min(remaining, Self.shutdownPollInterval))
        }
        ended()
        await passOn(run)
        return true
    }

    /// Moves a message from a delay queue to the turn queue. If it is requeued instead, the broker moves it to its own
    /// queue.
    func passOn(_ run: TaskRun) async {
        for run in await mover.move([run], toTurnQueue: true) { broker.giveBack(run.delivery) }
    }

    /// Removes a delayed task from the list when it starts.
    func noteStart(of message: TaskMessage) { record?.remove(message.id) }

    /// Makes sure that a queue's delay queue is consumed, now that it has a message.
    func consumeDelayQueue(of lane: Lane) {
        guard pool.mayMove, lane.isShared, !celery.broker.capabilities.contains(.exactDelays) else { return }
        if !lane.hasDelays.exchange(true, ordering: .relaxed) { broker.submit(.adjust(lane)) }
    }

    /// Moves a message to a delay queue. It needs no slot meanwhile.
    ///
    /// - Parameters:
    ///   - headers: Headers to add to the copy.
    ///   - isPrecise: Whether delays of less than a second count.
    /// - Returns: False if the message was requeued meanwhile.
    @discardableResult
    func delayInBroker(
        _ run: TaskRun,
        adding headers: CeleryMap = [:],
        for wait: Duration,
        isPrecise: Bool = false
    ) async -> Bool {
        let delivery = run.delivery
        let message = run.message
        await celery.note(message, in: .delayQueue, for: wait)
        // A worker's own queue expires soon after the worker, so its delayed messages stay in memory.
        guard delivery.lane.queue.broadcast == nil else {
            keepUntilDue(run, for: wait)
            return true
        }

        let isDelayed = Atomic<Bool>(false)
        let sent = Mutex<BrokerMessage?>(nil)
        let token = await resources.tokens.tokens(ofMoved: [run])[0]
        let deadline = clock.now.advanced(by: wait)

        _ = await retrier.untilDone(delivery, false, "delaying \(message.label)", hasSlot: false) {
            try await self.aloneIfUnsafe(in: delivery.lane) {
                guard delivery.isCurrent else { return }
                let previousCopy = sent.withLock(\.self)
                if previousCopy == nil, self.mover.isLeftToBroker(run) { return self.broker.giveBack(delivery) }

                let remaining = Duration.nanoseconds(max(0, deadline.nanoseconds(since: self.clock.now)))
                let repeated = previousCopy?.repeated
                let copy = try repeated ?? run.copy(at: self.context, adding: headers, token: token, mayExpire: true)
                sent.withLock { $0 = copy }
                let isPermitted = try await self.publishIfPermitted {
                    try await self.celery.publish(copy, delay: remaining, isFine: isPrecise)
                }

                isDelayed.store(true, ordering: .relaxed)
                guard isPermitted else { return self.keepUntilDue(run, for: remaining) }
                self.consumeDelayQueue(of: delivery.lane)
                await self.acknowledgeMoved(run)
            }
        }
        return isDelayed.load(ordering: .relaxed)
    }

    /// Runs one attempt of a move. If a kill could double it, no other runs at the same time.
    private func aloneIfUnsafe(in lane: Lane, _ attempt: () async throws -> Void) async rethrows {
        guard !pool.mayMove else { return try await attempt() }
        let count = queuedMoves.add(1, ordering: .relaxed).newValue
        let window = count <= Self.maxQueuedMoves ? pool.addCountdown(in: lane) : nil
        await moveLock.lock()
        defer {
            moveLock.unlock()
            queuedMoves.subtract(1, ordering: .relaxed)
            if let window { pool.removeCountdown(from: window, in: lane) }
        }
        try await attempt()
    }

    /// Acknowledges a message whose copy has arrived. If a kill could double it, this waits until the broker has
    /// handled the acknowledgement, or the channel has closed.
    private func acknowledgeMoved(_ run: TaskRun) async {
        func acknowledge() {
            outbox.append(Outbox.Item(run, .acknowledge))
            outbox.flush()
        }
        guard !pool.mayMove else { return acknowledge() }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            run.afterAcknowledgement { _ in continuation.resume() }
            acknowledge()
        }
    }

    /// Calls `publish`, and returns false if the broker's user has no permission for the delay queues.
    func publishIfPermitted(_ publish: () async throws -> Void) async throws -> Bool {
        do {
            try await publish()
            return true
        } catch {
            guard let refusal = error as? BrokerError, refusal.kind == .denied else { throw error }
            retrier.troubles.note("delaying tasks", refusal, isBypassed: true)
            return false
        }
    }

    /// Keeps a message in memory until its ETA, as Celery does. Other messages still arrive.
    private func keepUntilDue(_ run: TaskRun, for wait: Duration, ended: @escaping @Sendable () -> Void = {}) {
        let delivery = run.delivery
        guard delivery.frame.origin != .delayQueue else { return broker.giveBack(delivery) }
        let window = pool.addCountdown(in: delivery.lane)
        hold(run, for: wait, rank: .due) { [pool] in
            pool.removeCountdown(from: window, in: delivery.lane)
            ended()
        }
    }

    /// Holds a message in memory, and then returns it to the scheduler.
    ///
    /// - Parameter ended: Called when the wait is over.
    func hold(
        _ run: TaskRun,
        for wait: Duration,
        rank: PriorityDispatch.Entry.Rank = .queued,
        ended: @escaping @Sendable () -> Void = {}
    ) {
        let delivery = run.delivery
        pool.heldCount.add(1, ordering: .relaxed)
        waits.start(delivery, for: max(wait, .zero)) { [self] in
            pool.heldCount.subtract(1, ordering: .relaxed)
            ended()
            guard delivery.isCurrent else { return }
            if broker.isDraining.load(ordering: .relaxed) || delivery.lane.isReleasing.load(ordering: .relaxed) {
                broker.giveBack(delivery)
            } else {
                var entry = PriorityDispatch.Entry(run)
                entry.rank = rank == .due && delivery.lane.isPartition ? .queued : rank
                pool.runners.push(entry, lane: delivery.lane.index)
                // In a held-up queue, the message could wait for hours behind tasks with leases, so it is requeued.
                if pool.isHeldUp(delivery.lane) { broker.submit(.adjust(delivery.lane)) }
            }
        }
    }
}
