import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Decides where a message waits until its time: in the broker, or in the `Scheduler`.
///
/// A queue's due messages all pass one place that sorts them by ETA. On Redis, that is the broker. On RabbitMQ, they
/// leave their last delay queue early, wait in the scheduler, and go to the turn queue in order.
package final class Postponement: EngineComponent {
    private enum Place {
        /// In memory, where the message counts against the prefetch.
        case prefetchWindow
        /// In memory, beside the prefetched messages, as under Celery.
        case extraPlace
        case delayQueue
    }

    package let resources: EngineResources
    /// The tasks that this worker moves or has moved to a delay queue, for `inspect`.
    package let held = HeldTasks()
    package var listing: DelayedTaskListing { DelayedTaskListing(resources) }
    private let mover: MessageMover
    private let moveLock = MoveLock()
    /// How many messages wait for `moveLock`.
    private let queuedMoves = Atomic<Int>(0)
    /// Further messages keep their places in the prefetch window, so that all are moved within the consumer timeout.
    private static let maxQueuedMoves = 10_000
    /// The list of delayed tasks in Redis. Nil without Redis.
    let record: DelayedTaskRecord?

    init(_ mover: MessageMover, _ revocations: Revocations) {
        resources = mover.resources
        self.mover = mover
        record = DelayedTaskRecord(mover.resources, revocations)
    }

    private var hasExactDelays: Bool { celery.broker.capabilities.contains(.exactDelays) }

    /// Delays a message until its ETA.
    func postpone(_ run: TaskRun, until eta: Timestamp) async {
        let wait = Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime)
        switch place(of: run.delivery, for: wait) {
        case .prefetchWindow: holdInWindow(run, until: eta)
        case .extraPlace:
            events.announce(run)
            keep(run, until: eta)
        case .delayQueue: await moveToDelayQueue(run, until: eta, wait: wait)
        }
    }

    /// Decides between holding and moving. If a kill could double a move, only the messages that the broker's consumer
    /// timeout would take back are moved.
    private func place(of delivery: Delivery, for wait: Duration) -> Place {
        let lane = delivery.lane
        let origin = delivery.frame.origin
        if !pool.mayMove, endsWellWithinConsumerTimeout(wait, of: delivery), pool.mayKeepCountdown(in: lane) {
            return .extraPlace
        }
        guard wait <= Celery.holdLimit else { return .delayQueue }
        // The consumer of a delay queue has a window of its own.
        if origin == .delayQueue { return .prefetchWindow }
        // From memory, the message would pass earlier ones that are still in the broker.
        if origin == .queue, lane.isShared, hasExactDelays { return .delayQueue }
        return pool.mayHold(in: lane) ? .prefetchWindow : .delayQueue
    }

    /// Whether a wait leaves half of the consumer timeout for the task to get a slot and to run.
    private func endsWellWithinConsumerTimeout(_ wait: Duration, of delivery: Delivery) -> Bool {
        let now = clock.now
        let age = Duration.nanoseconds(now.nanoseconds(since: delivery.receivedAt ?? now))
        return age + wait <= celery.consumerTimeouts.timeout(of: delivery.lane.queue) / 2
    }

    /// Moves a message to a delay queue, and updates the lists of delayed tasks.
    private func moveToDelayQueue(_ run: TaskRun, until eta: Timestamp, wait: Duration) async {
        let delivery = run.delivery
        let message = run.message
        let isSoon = wait <= Celery.holdLimit
        let isShared = delivery.lane.queue.broadcast == nil
        // A longer delay is in the shared listing from the start of its move.
        let isListed = isShared && !isSoon
        let number = held.hold(message, eta: eta, isListed: isListed)
        let info = TaskInfo(context: context).kept(message)
        record?.add(message.id, dueIn: wait, eta: eta, info: info, lane: delivery.lane)

        // Monitors cannot see into delay queues, so they get the event now. They already know about a retry.
        var headers: CeleryMap = [:]
        if events.isEnabled, message.retries == 0, !message.isTold {
            let wasAnnounced = run.state.withLock { exchange(&$0.passed.isAnnounced, with: true) }
            if !wasAnnounced { events.received(message, from: delivery.lane.queue.name) }
            headers[TaskMessage.toldHeader] = true
        }

        let isMoved = await delayInBroker(run, adding: headers, for: wait, isPrecise: isSoon, eta: eta)
        held.remove(number)
        guard isMoved else { return }
        let hop = isSoon ? wait : celery.hop(of: wait)
        held.putOff(message.id, eta: eta, info: info, for: hop, isListed: isListed || hasExactDelays)
    }

    /// Removes a delayed task from the list when it starts.
    func noteStart(of message: TaskMessage) { record?.remove(message.id) }

    /// Makes sure that a queue's delay queue is consumed, now that it has a message.
    func consumeDelayQueue(of lane: Lane) {
        guard hasDelayConsumers(lane) else { return }
        if !lane.hasDelays.exchange(true, ordering: .relaxed) { broker.submit(.adjust(lane)) }
    }

    /// Whether workers take a queue's delayed messages straight from its delay queue.
    private func hasDelayConsumers(_ lane: Lane) -> Bool {
        pool.mayMove && !hasExactDelays && lane.takesTurns.load(ordering: .relaxed)
    }

    /// Moves a message to a delay queue. It needs no slot meanwhile.
    ///
    /// - Parameters:
    ///   - headers: Headers to add to the copy.
    ///   - isPrecise: Whether delays of less than a second count.
    ///   - eta: The end of the wait, if the message keeps its order among the due ones.
    /// - Returns: False if the message stays in memory instead, or was requeued meanwhile.
    @discardableResult
    func delayInBroker(
        _ run: TaskRun,
        adding headers: CeleryMap = [:],
        for wait: Duration,
        isPrecise: Bool = false,
        eta: Timestamp? = nil
    ) async -> Bool {
        let delivery = run.delivery
        let message = run.message
        let end = eta ?? Timestamp(microsecondsSince1970: clock.wallTime).advanced(by: wait)
        await celery.note(message, in: .delayQueue, for: wait)
        // A worker's own queue expires soon after the worker, so its delayed messages stay in memory.
        guard delivery.lane.queue.broadcast == nil else {
            keep(run, until: end)
            return false
        }
        guard !pool.alarm.isActive else {
            keepDuringAlarm(run, until: end)
            return false
        }

        let isDelayed = Atomic<Bool>(false)
        let sent = Mutex<BrokerMessage?>(nil)
        let token = await resources.tokens.tokens(ofMoved: [run])[0]
        // A precise delay may end late. Half of it brings the message back in time for the scheduler to sort it.
        let returnsEarly = isPrecise && eta != nil && hasDelayConsumers(delivery.lane)

        let move: @Sendable () async throws -> Void = {
            try await self.aloneIfUnsafe(in: delivery.lane) {
                guard delivery.isCurrent else { return }
                let previousCopy = sent.withLock(\.self)
                if previousCopy == nil, self.mover.isLeftToBroker(run) { return self.broker.giveBack(delivery) }

                let repeated = previousCopy?.repeated
                var copy = try repeated ?? run.copy(at: self.context, adding: headers, token: token, mayExpire: true)
                copy.eta = eta
                sent.withLock { [copy] in $0 = copy }

                // Without any delay, the message would go to the end of its queue.
                let remaining = Duration.microseconds(max(1, end.microsecondsSince1970 - self.clock.wallTime))
                let delay = returnsEarly ? remaining / 2 : remaining
                let isPermitted = try await self.publishIfPermitted {
                    try await self.celery.publish(copy, delay: delay, isFine: isPrecise)
                }
                guard isPermitted else { return self.keep(run, until: end) }

                isDelayed.store(true, ordering: .relaxed)
                self.consumeDelayQueue(of: delivery.lane)
                await self.acknowledgeMoved(run)
            }
        }

        let operation = "delaying \(message.label)"
        let attempt: @Sendable () async throws -> Void = {
            do {
                try await move()
            } catch {
                guard ErrorKind(error) == .final else { throw error }
                self.retrier.troubles.noteFinal(operation, error)
                self.keep(run, until: end)
            }
        }
        _ = await retrier.untilDone(delivery, false, operation, hasSlot: false) { isRepeat in
            do {
                try await attempt()
            } catch let error as BrokerError where error.kind == .blocked && self.resources.tokens.needsClaims {
                guard let copy = sent.withLock(\.self) else { throw error }
                if self.resources.tokens.takeBack(run, from: copy, after: error, isFirstAttempt: !isRepeat) {
                    return self.keepDuringAlarm(run, until: end)
                }
                guard self.pool.mayMove else { throw error }
                self.finishBlockedMove(of: 1, in: delivery.lane) {
                    _ = await self.retrier.untilDone(delivery, false, operation, hasSlot: false, attempt)
                }
            }
        }
        return isDelayed.load(ordering: .relaxed)
    }

    /// Runs one attempt of a move. If a kill could double it, no other runs at the same time.
    private func aloneIfUnsafe(in lane: Lane, _ attempt: () async throws -> Void) async rethrows {
        guard !pool.mayMove else { return try await attempt() }
        let count = queuedMoves.add(1, ordering: .relaxed).newValue
        let isCounted = count <= Self.maxQueuedMoves
        if isCounted { pool.changeUnmovedCount(by: 1, in: lane) }
        await moveLock.lock()
        defer {
            moveLock.unlock()
            queuedMoves.subtract(1, ordering: .relaxed)
            if isCounted { pool.changeUnmovedCount(by: -1, in: lane) }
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
}
