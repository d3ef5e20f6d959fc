import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Delays messages: briefly in memory, and longer in the broker.
package final class Postponement: EngineComponent {
    package let resources: EngineResources
    /// The delayed tasks, for `inspect`.
    package let held = HeldTasks()
    package var listing: DelayedTaskListing { DelayedTaskListing(resources) }
    private let mover: MessageMover
    /// Nil without Redis.
    private let record: DelayedTaskRecord?
    /// How many messages from a delay queue are held. They take no place of the prefetch.
    private let heldFromDelayQueue = Atomic<Int>(0)
    private static let mostFromDelayQueue = 500

    init(_ mover: MessageMover, _ revocations: Revocations) {
        resources = mover.resources
        self.mover = mover
        record = DelayedTaskRecord(mover.resources, revocations)
    }

    /// Delays a message until its ETA.
    func postpone(_ run: TaskRun, until eta: Timestamp) async {
        let delivery = run.delivery
        let message = run.message
        let wait = Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime)
        let isSoon = wait <= Celery.holdLimit
        let isShared = delivery.lane.queue.broadcast == nil
        // The listing has a longer delay from the start of its move.
        let isListed = isShared && (!isSoon || delivery.frame.origin == .delayQueue)
        let number = held.hold(message, eta: eta, isListed: isListed)
        if isSoon, delivery.frame.origin == .delayQueue {
            if await holdFromDelayQueue(run, for: wait, ended: { held.remove(number) }) { return }
        } else if isSoon, pool.mayHold(in: delivery.lane) {
            hold(run, for: wait, rank: .due) { [held] in held.remove(number) }
            return
        }
        let info = TaskInfo(context: context).kept(message)
        record?.add(message.id, dueIn: wait, eta: eta, info: info, lane: delivery.lane)
        // Monitors cannot see into delay queues, so they get the event now. They already know about a retry.
        var headers: CeleryMap = [:]
        if events.isEnabled, message.retries == 0, !message.isTold {
            events.received(message, from: delivery.lane.queue.name)
            headers[TaskMessage.toldHeader] = true
        }
        let isMoved = await delayInBroker(run, adding: headers, for: wait, isFine: isSoon)
        held.remove(number)
        if isMoved {
            let hop = isSoon ? wait : celery.hop(of: wait)
            let isInListedBroker = isShared && celery.broker.capabilities.contains(.exactDelays)
            held.putOff(message.id, eta: eta, info: info, for: hop, isListed: isListed || isInListedBroker)
        }
    }

    /// False if too many are held.
    private func holdFromDelayQueue(_ run: TaskRun, for wait: Duration, ended: () -> Void) async -> Bool {
        defer { heldFromDelayQueue.subtract(1, ordering: .relaxed) }
        guard heldFromDelayQueue.add(1, ordering: .relaxed).newValue <= Self.mostFromDelayQueue else { return false }
        let end = clock.now.advanced(by: wait)
        // A shutdown waits for this message.
        while clock.now < end, !broker.isDraining.load(ordering: .relaxed) {
            try? await clock.sleep(for: min(.nanoseconds(end.nanoseconds(since: clock.now)), .milliseconds(250)))
        }
        ended()
        await passOn(run)
        return true
    }

    /// Moves a message from a delay queue to the turn queue. If it is requeued instead, the broker moves it to its own queue.
    func passOn(_ run: TaskRun) async {
        for run in await mover.move([run], toTurnQueue: true) { broker.giveBack(run.delivery) }
    }

    /// Call it for a delayed task that starts.
    func noteStart(of message: TaskMessage) { record?.remove(message.id) }

    private func noteDelay(in lane: Lane) {
        guard lane.isShared, !celery.broker.capabilities.contains(.exactDelays) else { return }
        if !lane.hasDelays.exchange(true, ordering: .relaxed) { broker.submit(.adjust(lane)) }
    }

    /// Moves a message to a delay queue. It needs no slot meanwhile.
    ///
    /// - Parameters:
    ///   - headers: More headers for it.
    ///   - isFine: Whether delays of less than a second count.
    /// - Returns: False if it went back to its queue meanwhile.
    @discardableResult
    func delayInBroker(
        _ run: TaskRun,
        adding headers: CeleryMap = [:],
        for wait: Duration,
        isFine: Bool = false
    ) async -> Bool {
        let delivery = run.delivery
        let message = run.message
        await celery.note(message, in: .delayQueue, for: wait)
        // A worker's own queue expires soon after the worker, so its delayed messages stay in memory.
        guard delivery.lane.queue.broadcast == nil else {
            keep(run, for: wait)
            return true
        }
        let isDelayed = Atomic<Bool>(false)
        let sent = Mutex<BrokerMessage?>(nil)
        let token = await resources.tokens.tokens(ofMoved: [run])[0]
        let end = clock.now.advanced(by: wait)
        _ = await retrier.untilDone(delivery, false, "delaying \(message.label)", hasSlot: false) {
            try await self.mover.attemptMove(of: 1, in: delivery.lane) { _ in
                guard delivery.isCurrent else { return }
                let former = sent.withLock(\.self)
                if former == nil, self.mover.isLeftToBroker(run) { return self.broker.giveBack(delivery) }
                let rest = Duration.nanoseconds(max(0, end.nanoseconds(since: self.clock.now)))
                let copy =
                    try former?.repeated ?? run.copy(at: self.context, adding: headers, token: token, mayExpire: true)
                sent.withLock { $0 = copy }
                let isThere = try await self.mayWaitThere {
                    try await self.celery.publish(copy, delay: rest, isFine: isFine)
                }
                isDelayed.store(true, ordering: .relaxed)
                guard isThere else { return self.keep(run, for: rest) }
                self.noteDelay(in: delivery.lane)
                self.outbox.append(Outbox.Item(run, .acknowledge))
            }
        }
        return isDelayed.load(ordering: .relaxed)
    }

    /// False if the broker's user has no permission for the delay queues.
    private func mayWaitThere(_ publish: () async throws -> Void) async throws -> Bool {
        do {
            try await publish()
            return true
        } catch {
            guard let refusal = error as? BrokerError, refusal.kind == .denied else { throw error }
            retrier.troubles.note("delaying tasks", refusal, isBypassed: true)
            return false
        }
    }

    /// Keeps a message in memory until its ETA, as Celery does, if the delay queues are not permitted.
    private func keep(_ run: TaskRun, for wait: Duration) {
        let delivery = run.delivery
        guard delivery.frame.origin != .delayQueue else { return broker.giveBack(delivery) }
        pool.keeps(1, delivery.lane)
        hold(run, for: wait, rank: .due) { [pool] in pool.keeps(-1, delivery.lane) }
    }

    /// - Parameter ended: Called when the wait is over.
    func hold(
        _ run: TaskRun,
        for wait: Duration,
        rank: PriorityDispatch.Entry.Rank = .queued,
        ended: @escaping @Sendable () -> Void = {}
    ) {
        let delivery = run.delivery
        pool.heldCount.add(1, ordering: .relaxed)
        clock.spawn { [self] in
            try? await clock.sleep(for: max(wait, .zero))
            pool.heldCount.subtract(1, ordering: .relaxed)
            ended()
            guard delivery.isCurrent else { return }
            if broker.isDraining.load(ordering: .relaxed) || delivery.lane.isReleasing.load(ordering: .relaxed) {
                broker.giveBack(delivery)
            } else {
                var entry = PriorityDispatch.Entry(run)
                entry.rank = rank == .due && delivery.lane.isPartition ? .queued : rank
                pool.runners.push(entry, lane: delivery.lane.index)
                // It would wait behind tasks with leases, for hours perhaps, while others have slots.
                if pool.isHeldUp(delivery.lane) { broker.submit(.adjust(delivery.lane)) }
            }
        }
    }

    // MARK: Retries

    /// Publishes the next attempt. Returns false if the message went back to the broker meanwhile.
    func sendRetry(of run: TaskRun, after delay: Duration, isOnlyCopy: Bool) async -> Bool {
        await celery.note(run.message, in: .delayQueue, for: delay)
        let eta = Timestamp(microsecondsSince1970: clock.wallTime).advanced(by: delay)
        let info = { TaskInfo(context: self.context).kept(run.message) }
        record?.add(run.message.id, dueIn: delay, eta: eta, info: info(), lane: run.delivery.lane)
        // Not the token of an earlier run's retry: that may have ended, and this run has replaced its state with RETRY.
        let token = MessageToken()
        return await retrier.untilDone(run.delivery, isOnlyCopy, "sending the retry of \(run.message.label)") {
            isRepeat in
            try await self.publishRetry(of: run, after: delay, token: isRepeat ? token.repeated : token)
        }
    }

    private func publishRetry(of run: TaskRun, after delay: Duration, token: MessageToken) async throws {
        let now = Timestamp(microsecondsSince1970: clock.wallTime)
        let arguments = run.state.withLock { $0.rare.retryArguments }
        var retry = try run.message.retryDraft(
            eta: delay > .zero ? now.advanced(by: delay) : nil,
            args: arguments == nil ? nil : [],
            kwargs: arguments,
            ignoreResult: run.ignoresResult
        )
        let kept = [
            FlowArguments.stepHeader, TaskMessage.waitsHeader, TaskContext.writerHeader, TaskContext.originalHeader,
        ]
        for name in kept {
            if let value = run.message.header(name) { retry.headers[name] = value }
        }
        retry.headers.merge(run.state.withLock { $0.rare.retryHeaders }) { $1 }
        retry.headers[TaskMessage.tokenHeader] = token.request
        let queue = run.delivery.lane.queue.name
        try await SendSpans.during { spans in
            spans?.begin(&retry, routingKey: queue)
            let message = BrokerMessage(try celery.publication(of: retry, routingKey: queue, now: now), cause: .task)
            // Without the delay queues, it is delivered at once and waits in a worker's memory.
            if try await !mayWaitThere({ try await celery.publish(message, delay: delay) }) {
                try await celery.publish([message])
            } else if celery.broker.wait(for: delay) > .zero {
                noteDelay(in: run.delivery.lane)
            }
        }
    }
}
