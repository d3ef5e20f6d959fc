import ChardIO
import Logging
import Synchronization

/// Carries out the actions of the `Scheduler`, one at a time and in their order. None of them blocks.
final class SchedulerDriver: Sendable {
    private let intake: Intake
    private let screening: Screening
    private let parking: Parking
    private let turnQueues: TurnQueueMover
    private let timer = Mutex<Task<Void, Never>?>(nil)
    private let hasWarnedOfFullWindow = Atomic(false)

    init(_ intake: Intake, _ screening: Screening, _ parking: Parking) {
        self.intake = intake
        self.screening = screening
        self.parking = parking
        turnQueues = TurnQueueMover(intake)
    }

    deinit { timer.withLock { $0?.cancel() } }

    private var lines: WaitingLines { intake.parts.lines }
    private var pool: WorkerPool { intake.parts.pool }
    private var broker: ConsumerHandle { intake.parts.broker }
    private var flow: FlowState { intake.parts.flow }
    private var clock: any EngineClock { intake.clock }

    func perform(_ action: Scheduler.Action) {
        switch action {
        case .proceed:
            // `WaitingLines` carries out the steps of a turn.
            break
        case .screen:
            // The runner that has screened a message can start it, without waking another thread.
            Task(executorPreference: pool.runners) { [screening] in await screening.run() }
        case .turnAway(let entry, let queueIndex):
            broker.inBackground(clock) { [intake] in await intake.handleWithoutSlot(entry, lane: queueIndex) }
        case .delaysEnded(let messages, let queueIndex):
            let lane = pool.lanes[queueIndex]
            turnQueues.move(messages.filter(\.goesToTurnQueue).map(\.entry), lane: queueIndex)
            intake.parts.verdicts.postponement.forget(messages, in: lane)
            // In a held-up queue, a message could wait for hours behind tasks with leases, so it is requeued.
            if pool.isHeldUp(lane) { broker.submit(.adjust(lane)) }
        case .park(let entries, let key): parking.park(entries, in: key)
        case .reserve(let key): broker.inBackground(clock) { [parking] in await parking.reserve(for: key) }
        case .promote(let entries, let key): parking.park(entries, in: key, isPromotion: true)
        case .requeue(let entries, let queueIndex):
            for entry in entries { broker.giveBack(Delivery(entry, lane: pool.lanes[queueIndex])) }
        case .fetchAhead(let fetch):
            broker.inBackground(clock) { [self] in
                lines.add(.fetched(fetch, await lines.result(of: fetch)), to: pool.lanes[fetch.key.lane])
            }
        case .countHoldingQueue(let fetch, let foreignFetches):
            broker.inBackground(clock) { await self.reportIfEmpty(fetch, foreignFetches: foreignFetches) }
        case .close(let key, let holdingQueue, let isShared):
            lines.listing.keep(newest: 0, of: key)
            broker.inBackground(clock) { await self.close(key, holdingQueue: holdingQueue, isShared: isShared) }
        case .free(let slot, let queueIndex):
            slot.fate.isFreed.store(true, ordering: .releasing)
            broker.inBackground(clock) { await self.free(slot, in: self.pool.lanes[queueIndex]) }
        case .changePrefetch(let count, let queueIndex): pool.changeKeptCount(by: count, in: pool.lanes[queueIndex])
        case .changeHeld(let count, let inWindow, let queueIndex):
            pool.heldCount.add(count, ordering: .relaxed)
            pool.lanes[queueIndex].rateLimitedCount.add(inWindow, ordering: .relaxed)
            pool.changeLimitedCount(by: count - inWindow, in: pool.lanes[queueIndex])
            if inWindow > 0 { noteWaitInWindow(of: pool.lanes[queueIndex]) }
        case .wake(let time): setTimer(to: time)
        }
    }

    /// Replaces the timer that sends the event `deadline`.
    private func setTimer(to time: MonotonicTime) {
        let new = clock.spawn { [clock, runners = pool.runners] in
            while case let nanoseconds = time.nanoseconds(since: clock.now), nanoseconds > 0 {
                // The time is rounded up, because a clock may count only microseconds.
                let microseconds = nanoseconds / 1000 + min(1, nanoseconds % 1000)
                guard (try? await clock.sleep(for: .microseconds(microseconds))) != nil else { return }
            }
            runners.send(.deadline)
        }
        let old = timer.withLock { exchange(&$0, with: new) }
        old?.cancel()
    }

    private func free(_ slot: Holds.Slot, in lane: Lane) async {
        var holdingQueue: Int?
        do {
            holdingQueue = try await flow.store?.free(slot.token, slot.line, of: lane.queue.name)
        } catch {
            lines.permits.troubles.note("freeing a concurrency slot", error, isBypassed: true)
        }
        pool.runners.send(.freed(slot, lane: lane.index, holdingQueue: holdingQueue, lines.facts(of: lane)))
    }

    /// Reports a line as empty if it has fetched more messages of other lines in a row than its holding queue has.
    private func reportIfEmpty(_ fetch: Scheduler.Fetch, foreignFetches: Int) async {
        let queue = pool.lanes[fetch.key.lane].queue.name
        guard let count = try? await flow.holdingQueues.count(fetch.holdingQueue, of: queue) else { return }
        guard foreignFetches > count else { return }
        pool.runners.send(.emptied(fetch))
    }

    /// Closes an empty line in the store, and opens it again if its holding queue has messages after all.
    private func close(_ key: LineKey, holdingQueue: Int, isShared: Bool) async {
        let queue = pool.lanes[key.lane].queue.name
        let start = clock.now
        do {
            // A message may have arrived just before the line was closed. A later message opens the line again itself.
            guard try await flow.lines.left(holdingQueue, key.line, of: queue), !isShared else { return }
            guard try await flow.hasMessages(inHoldingQueue: holdingQueue, of: queue) else { return }
            if pool.runners.read({ $0.wasReassigned(holdingQueue, from: key, since: start) }) { return }
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: false)
        } catch {
            lines.permits.troubles.note("closing a holding queue", error, isBypassed: true)
        }
    }

    /// Handles tasks that begin to wait for a rate limit in the prefetch window, and warns once if they fill it.
    private func noteWaitInWindow(of lane: Lane) {
        // The consumer loop makes room for other tasks, and shares the waiting ones with other workers.
        broker.waker.wake()
        guard lane.prefetch > 0, !hasWarnedOfFullWindow.load(ordering: .relaxed) else { return }

        let sharing = pool.sharesPrefetch(lane) ? pool.lanes.all.filter(pool.sharesPrefetch) : [lane]
        let count = sharing.reduce(0) { $0 + $1.rateLimitedCount.load(ordering: .relaxed) }
        guard count >= lane.prefetch, let task = pool.runners.read({ $0.taskInWindow(lane: lane.index) }) else {
            return
        }
        hasWarnedOfFullWindow.store(true, ordering: .relaxed)
        let requirement = pool.mayMove ? "" : "use a Redis result backend, and "
        intake.logger.warning(
            """
            tasks that wait for their rate_limit fill the prefetch window, so other tasks wait behind them, as under \
            Celery; to let them wait in a queue of their own, \(requirement)give task \(task) the option \
            chard={"rate_limit_scope": "worker"}
            """
        )
    }
}
