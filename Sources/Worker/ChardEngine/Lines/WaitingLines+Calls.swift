import CeleryProtocol
import ChardIO
import DequeModule
import Synchronization

extension WaitingLines {
    /// A line that keeps losing its permit to others asks no more often than this.
    private static let shortestRetry = Duration.milliseconds(50)
    /// A longer wait is left to `lookAtAll`.
    private static let longestTimer = Duration.seconds(2)
    /// No slot is kept for a token that is further away.
    private static let longestKeep = Duration.seconds(10)

    /// Runs a call, which has a slot of the worker. Returns the message that may start in that slot.
    func answer(_ turn: Turn) async -> PriorityDispatch.Entry? {
        let (key, lane) = (turn.key, pool.lanes[turn.key.lane])
        let (spare, wakeUps, since, keepsUntil) = table.update(key) { line in
            line.noteAnswer(to: turn, at: clock.now)
            return (line.spare.take(), line.wakeUps, line.since, line.keepsSlotUntil)
        }
        turn.state.withLock { $0.slot = spare }
        var entry: PriorityDispatch.Entry?
        var decision = await decide(turn, lane, since: since)
        while case .blocked(let time?) = decision, time <= Self.longestKeep, clock.now.advanced(by: time) < keepsUntil {
            let end = clock.now.advanced(by: time)
            guard await keepSlot(of: turn, until: end) else {
                decision = .blocked(.nanoseconds(max(0, end.nanoseconds(since: clock.now))))
                break
            }
            decision = await decide(turn, lane, since: since)
        }
        switch decision {
        case .blocked(let time): block(key, for: time, unlessWokenSince: wakeUps)
        case .refused(let obstacle):
            waiters.add(key, to: obstacle.resource, for: obstacle.time)
            // It may have been woken for another of them.
            for resource in key.line.keyed?.resources ?? [] { waiters.wake(resource) }
        case .granted:
            if let line = key.line.keyed, line.task != nil { letOthersAsk(after: key, for: line.resources) }
            // Freeing the slot then calls the line again, which may have been blocked by it.
            turn.state.withLock { $0.slot?.wasUsed = true }
            entry = await takeFirst(turn, lane)
        }
        if entry == nil { finish(turn) }
        entry?.turn = turn
        return entry
    }

    private func letOthersAsk(after key: LineKey, for resources: [FlowLine]) {
        let wanted = resources.filter(waiters.has)
        if let first = wanted.first { waiters.add(key, to: first, for: nil) }
        for resource in wanted { waiters.wake(resource) }
    }

    /// False if the slot is needed earlier.
    private func keepSlot(of turn: Turn, until end: MonotonicTime) async -> Bool {
        while pool.runners.mayKeepSlot(for: turn), !broker.isDraining.load(ordering: .relaxed) {
            guard clock.now < end else { return true }
            try? await clock.sleep(for: min(.nanoseconds(end.nanoseconds(since: clock.now)), .milliseconds(25)))
        }
        return false
    }

    private func decide(_ turn: Turn, _ lane: Lane, since: MonotonicTime?) async -> Permits.Decision {
        let isServed =
            lane.isConsumed.load(ordering: .relaxed) && !pool.isHeldUp(lane)
            && !broker.isDraining.load(ordering: .relaxed)
        let mayMove = table.update(turn.key) { line in
            if isServed, line.hasFirst { return true }
            // Starts that were missed for these reasons are not made up for.
            line.since = .distantFuture
            // An empty line is not blocked, so that its next message calls it.
            if !line.hasFirst { line.unblock() }
            return false
        }
        guard mayMove else { return .blocked(nil) }
        if since == .distantFuture { table.update(turn.key) { $0.since = nil } }
        do {
            return try await permits.acquire(turn, in: lane, since: since)
        } catch {
            troubles.note("checking whether a parked task can start", error)
            return .blocked(.milliseconds(500))
        }
    }

    private func block(_ key: LineKey, for time: Duration?, unlessWokenSince wakeUps: Int) {
        let misses = table.update(key) { line in
            line.block(unlessWokenSince: wakeUps)
            line.misses += 1
            return line.misses
        }
        guard let time, time <= Self.longestTimer else { return }
        setTimer(of: key, to: clock.now.advanced(by: misses > 2 ? max(time, Self.shortestRetry) : time))
    }

    private func takeFirst(_ turn: Turn, _ lane: Lane) async -> PriorityDispatch.Entry? {
        let key = turn.key
        // The next call need not wait for this fetch.
        let (held, holdingQueue, arrivals) = table.update(key) { line in
            (line.isCalled, line.misses, line.head) = (false, 0, nil)
            if !line.isAmongWaiters { line.place = nil }
            // A window keeps filling from its queue, so its messages alternate with those that another worker has parked.
            let isParkedNext = line.tookHeld && line.holdingQueue != nil && lane.waitsInWindow(key.line)
            let held = isParkedNext ? nil : line.held.popFirst()
            line.tookHeld = held != nil
            return (held, line.holdingQueue, line.arrivals)
        }
        if let held { return PriorityDispatch.Entry(held) }
        if let entry = takeAhead(for: turn) { return entry }
        guard let holdingQueue else { return nil }
        switch await parking.fetch(from: holdingQueue, of: lane) {
        case .message(let entry):
            let rank = table.scale(of: key).rank(entry.batch, entry.index)
            table.update(key) { ($0.fetched, $0.rank) = (($0.fetched.count + 1, holdingQueue), rank) }
            return takeAhead(for: turn, adding: entry)
        case .nothing: close(key, holdingQueue, unlessArrivalsChanged: arrivals, isShared: false)
        case .unavailable:
            table.update(key) { $0.notBefore = clock.now.advanced(by: .milliseconds(250)) }
            setTimer(of: key, to: clock.now.advanced(by: .milliseconds(250)))
        }
        return nil
    }

    // MARK: Empty lines

    /// Call it for each message of a turn. A line that shares its holding queue is empty once it has seen all of that.
    func noteCalled(_ message: TaskMessage, _ turn: Turn) {
        guard turn.state.withLock(\.hasFetched) else { return }
        let (key, queue) = (turn.key, pool.lanes[turn.key.lane].queue.name)
        parking.listing.remove(message.id)
        let isOwn = message.header(ParkedMessage.lineHeader)?.stringValue == key.line.text
        let (strangers, holdingQueue, arrivals) = table.update(key) { line in
            line.strangers = isOwn ? 0 : line.strangers + 1
            return (line.strangers, line.fetched.holdingQueue, line.arrivals)
        }
        guard strangers.nonzeroBitCount == 1 else { return }
        broker.inBackground(clock) { [self] in
            guard let count = try? await permits.flow.holdingQueues.count(holdingQueue, of: queue), strangers > count
            else { return }
            close(key, holdingQueue, unlessArrivalsChanged: arrivals, isShared: true)
        }
    }

    private func close(_ key: LineKey, _ holdingQueue: Int, unlessArrivalsChanged arrivals: Int, isShared: Bool) {
        let mayClose = table.update(key) { line in
            guard line.arrivals == arrivals, line.holdingQueue == holdingQueue else { return false }
            (line.holdingQueue, line.strangers) = (nil, 0)
            line.emptyUntil = clock.now.advanced(by: HoldLimits.openAfterArrival)
            return line.parkingCount == 0 && (isShared || line.fetched.count == 0)
        }
        guard mayClose else { return }
        parking.listing.keep(newest: 0, of: key)
        let (flow, queue) = (permits.flow, pool.lanes[key.lane].queue.name)
        broker.inBackground(clock) { [self] in
            do {
                // A message may have arrived before the line was closed. A later one opens it again itself.
                guard try await flow.lines.left(holdingQueue, key.line, of: queue), !isShared,
                    try await flow.holdingQueues.count(holdingQueue, of: queue) ?? 0 > 0
                else { return }
                try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: false)
            } catch {
                troubles.note("closing a holding queue", error, isBypassed: true)
            }
        }
    }

    // MARK: The end of a turn

    /// Gives back the parts of the permit that no gate has taken.
    func releaseUnused(_ turn: Turn) {
        let (slot, token, budget) = turn.state.withLock { ($0.slot.take(), $0.token.take(), $0.budget.take()) }
        if let budget { permits.keyed.refund(budget) }
        if let token { refund(token, in: pool.lanes[turn.key.lane]) }
        if let slot { permits.slots.free(slot, pool.lanes[turn.key.lane]) }
    }

    /// The turn's message has left the worker, or there was none.
    func finish(_ turn: Turn) {
        releaseUnused(turn)
        let hasFetched = turn.state.withLock { exchange(&$0.hasFetched, with: false) }
        table.update(turn.key) { line in
            line.fetched.count -= hasFetched ? 1 : 0
            line.lastSlot = clock.now
        }
        if case .rate(let task, true) = turn.key.line {
            table.update(LineKey(lane: turn.key.lane, line: .rate(task: task))) { $0.unblock() }
        }
    }

    /// Gives back the token of a task that did not start.
    func refund(_ token: RateLimits.Limit, in lane: Lane) {
        let unblock: @Sendable () -> Void = { [table] in
            for isDue in [true, false] {
                table.update(LineKey(lane: lane.index, line: .rate(task: token.task, isDue: isDue))) { $0.unblock() }
            }
        }
        guard token.scope == .cluster else {
            permits.rates.refund(token)
            return unblock()
        }
        broker.inBackground(clock) { [self] in
            await permits.rates.refundInCluster(token)
            unblock()
        }
    }
}
