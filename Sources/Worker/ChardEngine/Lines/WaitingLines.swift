import CeleryProtocol
import ChardIO
import DequeModule
import Logging
import Synchronization

/// The one way to wait for a concurrency limit, a rate limit or a pause. `WaitingLine` describes it, and `Permits` has the
/// policies. No future time is booked, so new workers, new limits and purges simply take effect.
package final class WaitingLines: EngineComponent {
    package let resources: EngineResources
    let table: LineTable
    let parking: Parking
    let permits: Permits
    let partitions: PartitionWaiters
    private let hasWarnedOfFullWindow = Atomic(false)

    init(_ resources: EngineResources, _ table: LineTable, _ parking: Parking, _ permits: Permits) {
        (self.resources, self.table, self.parking, self.permits) = (resources, table, parking, permits)
        partitions = PartitionWaiters(clock: resources.context.clock)
    }

    var waiters: LineWaiters { permits.keyed.waiters }

    func isWaiting(_ line: FlowLine, in lane: Lane) -> Bool {
        table.read(LineKey(lane: lane.index, line: line), \.isWaiting) == true
    }

    /// Whether a fair task may pass its line, because only fairness has formed that, and the lane does not read ahead.
    func isBypassed(_ line: FlowLine, in lane: Lane) -> Bool {
        guard let line = line.keyed, line.fair != nil, !lane.readsAhead.load(ordering: .relaxed) else { return false }
        // In a lane that never reads ahead, a limit has formed it.
        return line.isOnlyFair || lane.mayYield && !line.resources.contains(where: waiters.has)
    }

    // MARK: Joining

    func join(_ run: TaskRun, _ line: FlowLine) {
        let lane = run.delivery.lane
        guard !broker.isDraining.load(ordering: .relaxed) || lane.isPartition else {
            return broker.giveBack(run.delivery)
        }
        let (key, patience) = (LineKey(lane: lane.index, line: line), permits.patience(of: line, in: lane))
        let (hasRoom, mayPark) = (
            pool.mayHold(in: lane) && resources.embedding?.hasOneMessage != true, mayPark(line, lane)
        )
        let end = clock.now.advanced(by: patience.time)
        let rank = table.scale(of: key).rank(run.delivery.batch, run.delivery.index)
        let weight = line.keyed?.fair.flatMap { run.holds?.rules.fair?.weight(of: $0) } ?? 1
        let waitsInWindow = lane.waitsInWindow(line)
        if waitsInWindow { events.announce(run) }
        let isHeld = table.update(key) { line in
            line.weight = weight
            line.rank = rank.map { line.isWaiting ? max($0, line.rank ?? $0) : $0 }
            line.hold(run, until: end)
            let stays = !line.isParked && hasRoom && line.held.count <= patience.count
            if !stays, mayPark { parkHeld(&line, key) }
            return !line.held.isEmpty
        }
        if isHeld { setTimer(of: key, to: end) }
        if waitsInWindow { noteWaitInWindow(of: run) }
    }

    private func noteWaitInWindow(of run: TaskRun) {
        let lane = run.delivery.lane
        // `PrefetchWatch` makes room for other tasks, and shares these with other workers.
        broker.waker.wake()
        guard lane.prefetch > 0, !hasWarnedOfFullWindow.load(ordering: .relaxed) else { return }
        let sharing = pool.sharesPrefetch(lane) ? pool.lanes.all.filter(pool.sharesPrefetch) : [lane]
        let count = sharing.reduce(0) { $0 + $1.rateLimitedCount.load(ordering: .relaxed) }
        guard count >= lane.prefetch, !hasWarnedOfFullWindow.exchange(true, ordering: .relaxed) else { return }
        logger.warning(
            """
            tasks that wait for their rate_limit fill the prefetch window, so other tasks wait behind them, as under \
            Celery; to let them wait in a queue of their own, give task \(run.known.task.name) the option \
            chard={"rate_limit_scope": "worker"}
            """
        )
    }

    /// For a message that was called, and that a gate wants to see again. It stays first, so that its line is not fetched
    /// into memory meanwhile.
    func putBack(_ run: TaskRun, _ key: LineKey, for time: Duration) {
        guard !broker.isDraining.load(ordering: .relaxed) else { return broker.giveBack(run.delivery) }
        let end = clock.now.advanced(by: time)
        table.update(key) { line in
            line.held.prepend(run)
            (line.notBefore, line.heldUntil) = (end, end.advanced(by: Celery.holdLimit))
        }
        setTimer(of: key, to: end)
    }

    /// A worker's own queue expires soon after the worker, so its messages stay in memory. So do those that Celery would leave
    /// to their queue's TTL or maximum length.
    private func mayPark(_ line: FlowLine, _ lane: Lane) -> Bool {
        guard !lane.waitsInWindow(line) else { return false }
        return lane.isPartition || lane.mayPark && table.mayPark
    }

    /// It runs under the table's lock. Otherwise a message that joins on another thread could be parked before these.
    private func parkHeld(_ line: inout WaitingLine, _ key: LineKey) {
        let keepsHead = line.held.first?.delivery.turn != nil && line.head.map { clock.now < $0.until } == true
        let kept = keepsHead ? Deque(line.held.prefix(1)) : []
        let leaving = exchange(&line.held, with: kept).dropFirst(kept.count)
        line.parkingCount += leaving.count
        parking.park(leaving, in: key.line)
    }

    // MARK: Time

    func setTimer(of key: LineKey, to time: MonotonicTime) {
        let isEarlier = table.update(key) { line in
            defer { line.timer = min(line.timer, time) }
            return time < line.timer
        }
        guard isEarlier else { return }
        clock.spawn { [self] in
            try? await clock.sleep(for: .nanoseconds(max(0, time.nanoseconds(since: clock.now))))
            guard table.read(key, { $0.timer == time }) == true else { return }
            table.update(key) { $0.timer = .distantFuture }
            look(at: key)
        }
    }

    /// Calls every line again, because a limit may have changed or another worker may have freed a slot.
    ///
    /// - Parameter hasChanged: Whether rules have changed, so that the known waits are void.
    func lookAtAll(in lane: Lane? = nil, hasChanged: Bool = false) {
        waiters.wakeAll(hasChanged: hasChanged)
        for key in table.keys where key.lane == lane?.index ?? key.lane { look(at: key) }
    }

    private func look(at key: LineKey) {
        let (lane, now) = (pool.lanes[key.lane], clock.now)
        let mayPark = mayPark(key.line, lane)
        returnAheadIfIdle(key)
        let (spare, next) = table.update(key) { line in
            line.limit = .max
            line.unblock()
            // Its call waits behind a long task.
            let spare = line.spare.map(permits.slots.isFresh) == false ? line.spare.take() : nil
            if mayPark, now >= line.heldUntil { parkHeld(&line, key) }
            let next = line.held.isEmpty ? nil : [line.notBefore, line.heldUntil].first { $0 > now }
            return (spare, next)
        }
        if let spare { permits.slots.free(spare, lane) }
        if let next { setTimer(of: key, to: next) }
    }

    // MARK: Messages in memory

    package var heldMessages: [TaskMessage] { table.keys.flatMap { table.read($0) { $0.held.map(\.message) } ?? [] } }

    /// Takes the newest messages out of each line that waits in the lane's window.
    func removeRateLimited(in lane: Lane, keeping part: Double) -> [PriorityDispatch.Entry] {
        table.keys.filter { $0.lane == lane.index && lane.waitsInWindow($0.line) }.flatMap { key in
            table.update(key) { line in
                let leaving = line.held.dropFirst(Int((Double(line.held.count) * part).rounded(.up)))
                line.held.removeLast(leaving.count)
                return leaving.map(PriorityDispatch.Entry.init)
            }
        }
    }

    /// Takes out the messages of one lane or of all, which the caller requeues.
    func removeHeld(lane: Int?) -> [Delivery] {
        table.keys.filter { $0.lane == lane ?? $0.lane }
            .flatMap { key in
                table.update(key) { exchange(&$0.held, with: []).map(\.delivery) } + removeAhead(of: key)
            }
    }
}
