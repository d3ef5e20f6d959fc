import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Keeps prefetched messages from waiting behind long tasks while another worker is idle.
///
/// A lane is *stalled* if none of its slots has become free for a while. If its queue is empty then, and has another consumer,
/// the lane *yields*: it cancels its consumer, and moves its messages back. While the queue has messages, every worker is busy,
/// and nothing moves. A lane that has been stalled for long then only cancels its consumer, so that due messages go to others.
///
/// After yielding, it takes only what it can start, until its tasks are quick again or a backlog forms. That lasts for at least
/// as many starts as it has moved messages, so a task is moved only a few times, however large the prefetch is.
package final class PrefetchWatch: EngineComponent {
    private struct LaneState {
        /// `LaneLoad.progress` at the last look, and since when it has had that value without a free slot.
        var progress = 0
        var since = MonotonicTime.distantFuture
        var isChecking = false
        /// When the queue was last checked during this stall.
        var lastCheck: MonotonicTime?
        var nextCheck = MonotonicTime(nanoseconds: 0)
        var nextSlowYield = MonotonicTime(nanoseconds: 0)
        /// While its window is narrow: its starts at the last stall and the last subscription, and since when a slot is idle.
        var startsAtStall = 0
        var startsAtSubscription = 0
        var idleSince: MonotonicTime?
        /// The number of starts from which its window may be wide again.
        var widensAt = 0
    }

    private static let stall = Duration.milliseconds(100)
    private static let longStall = Duration.seconds(1)
    /// A lane that makes progress yields when a message has waited this long, and then not again for a while.
    private static let (slowWait, slowPause) = (Duration.seconds(2), Duration.seconds(10))
    /// Between two checks, if the lane is the only consumer or the queue has a backlog.
    private static let quietInterval = Duration.milliseconds(750)
    private static let interval = Duration.milliseconds(25)
    /// This many starts without a stall, besides two for each slot, end a narrow window.
    private static let quickStarts = 8

    package let resources: EngineResources
    private let intake: Intake
    private let sharing: RateLimitSharing
    private let states = Mutex<[Int: LaneState]>([:])
    private let nextLook = Atomic<Int64>(.min)
    private let isAnyYielding = Atomic(false)

    init(_ resources: EngineResources, _ intake: Intake) {
        self.resources = resources
        self.intake = intake
        sharing = RateLimitSharing(resources, interval: Self.quietInterval)
    }

    /// Whether a lane that shares its prefetch has yielded. The others would then fetch past its more urgent messages.
    package var isSharedLaneYielding: Bool {
        isAnyYielding.load(ordering: .relaxed)
            && pool.consumed.contains { $0.isYielding.load(ordering: .relaxed) && pool.sharesPrefetch($0) }
    }

    /// Call it after any change of the slots, and while tasks run. Returns when it wants to be called again.
    package func look() -> MonotonicTime {
        let now = clock.now
        guard now.nanoseconds >= nextLook.load(ordering: .relaxed) || isAnyYielding.load(ordering: .relaxed) else {
            return MonotonicTime(nanoseconds: nextLook.load(ordering: .relaxed))
        }
        guard !broker.isDraining.load(ordering: .relaxed) else { return .distantFuture }
        var (next, yields) = (MonotonicTime.distantFuture, false)
        for lane in pool.consumed where lane.mayYield {
            var state = states.withLock { $0[lane.index] } ?? LaneState()
            let wasChecking = state.isChecking
            next = min(next, look(at: lane, &state, now))
            yields = yields || lane.isYielding.load(ordering: .relaxed)
            states.withLock { states in
                // A check changes these when it ends.
                if let current = states[lane.index], wasChecking {
                    (state.isChecking, state.nextCheck) = (current.isChecking, current.nextCheck)
                    state.widensAt = current.widensAt
                }
                states[lane.index] = state
            }
            if state.isChecking, !wasChecking { clock.spawn { await self.check(lane) } }
            sharing.watch(lane, share: shareRateLimited)
        }
        isAnyYielding.store(yields, ordering: .relaxed)
        if next != .distantFuture { nextLook.store(now.advanced(by: Self.interval).nanoseconds, ordering: .relaxed) }
        return next
    }

    private func look(at lane: Lane, _ state: inout LaneState, _ now: MonotonicTime) -> MonotonicTime {
        let load = pool.runners.load(lane: lane.index)
        if load.freeSlots > 0 || load.progress != state.progress {
            (state.progress, state.since, state.lastCheck) = (load.progress, .distantFuture, nil)
            if load.freeSlots == 0 { resume(lane) }
        }
        guard load.freeSlots == 0 else { return lookAtFree(lane, load, &state, now) }
        (state.since, state.idleSince) = (min(state.since, now), nil)
        let stallTime = state.since.advanced(by: Self.stall)
        if now >= stallTime { state.startsAtStall = load.starts } else { widenIfQuick(lane, load, state) }
        guard !state.isChecking, !pool.isHeldUp(lane) else { return .distantFuture }
        let isSlow = now >= state.nextSlowYield && load.oldest.map { now >= $0.advanced(by: Self.slowWait) } == true
        // A stalled lane without messages yields too. Otherwise it would get those that others return.
        let hasRoom =
            load.running > 0 && (lane.hasEarlyAcknowledgements || lane.prefetch > lane.slots)
        guard load.running > 0 || load.waiting > 0 || lane.isYielding.load(ordering: .relaxed) else {
            return .distantFuture
        }
        var due = max(state.nextCheck, isSlow ? now : stallTime)
        if load.waiting == 0, !lane.isYielding.load(ordering: .relaxed), !hasRoom || state.lastCheck != nil {
            // It may still get due messages.
            let longStall = state.since.advanced(by: Self.longStall)
            let last = state.lastCheck.flatMap { $0 >= longStall ? $0 : nil } ?? state.since
            due = max(due, last.advanced(by: Self.longStall))
        }
        guard now >= due else { return due }
        if now < stallTime { state.nextSlowYield = now.advanced(by: Self.slowPause) }
        (state.isChecking, state.lastCheck) = (true, now)
        return .distantFuture
    }

    // MARK: The narrow window

    private func lookAtFree(
        _ lane: Lane,
        _ load: PriorityDispatch.LaneLoad,
        _ state: inout LaneState,
        _ now: MonotonicTime
    ) -> MonotonicTime {
        if lane.isYielding.exchange(false, ordering: .relaxed) {
            (state.startsAtStall, state.startsAtSubscription, state.idleSince) = (load.starts, load.starts, nil)
            subscribe(lane, window: load.freeSlots)
            return .distantFuture
        }
        widenIfQuick(lane, load, state)
        // The window may be full of messages that are running or wait for their rate limit, while slots are free.
        let window = lane.narrowWindow.load(ordering: .relaxed)
        let taken = load.running + lane.rateLimitedCount.load(ordering: .relaxed)
        guard window > 0, load.waiting == 0, load.starts != state.startsAtSubscription, taken >= window,
            !lane.isFullOfRateLimited
        else {
            state.idleSince = nil
            return .distantFuture
        }
        let end = (state.idleSince ?? now).advanced(by: Self.interval)
        state.idleSince = state.idleSince ?? now
        guard now >= end else { return end }
        (state.startsAtSubscription, state.idleSince) = (load.starts, nil)
        subscribe(lane, window: load.freeSlots)
        return .distantFuture
    }

    private func widenIfQuick(_ lane: Lane, _ load: PriorityDispatch.LaneLoad, _ state: LaneState) {
        let isQuick = load.starts - state.startsAtStall > Self.quickStarts + 2 * load.running
        if isQuick, load.starts >= state.widensAt { widen(lane, load) }
    }

    /// A new consumer gets a whole window, so the messages of an earlier wide one must have started.
    private func widen(_ lane: Lane, _ load: PriorityDispatch.LaneLoad) {
        let window = lane.narrowWindow.load(ordering: .relaxed)
        if window > 0, load.waiting <= window, !lane.isFullOfRateLimited { subscribe(lane, window: 0) }
    }

    private func subscribe(_ lane: Lane, window: Int) {
        lane.narrowWindow.store(window, ordering: .relaxed)
        broker.submit(.resubscribe(lane))
    }

    // MARK: Yielding

    private func check(_ lane: Lane) async {
        var pause = Duration.seconds(5)
        do throws(BrokerError) {
            pause = try await decide(lane)
        } catch {
            logger.debug("checking whether other workers can take the tasks of \(lane.queue.name): \(error)")
            if error.kind == .denied { pause = .seconds(3600) }
            resume(lane)
        }
        states.withLock { states in
            states[lane.index]?.isChecking = false
            states[lane.index]?.nextCheck = clock.now.advanced(by: pause)
        }
        nextLook.store(.min, ordering: .relaxed)
        broker.waker.wake()
    }

    /// Returns the time until the next check.
    private func decide(_ lane: Lane) async throws(BrokerError) -> Duration {
        guard let status = try await celery.publisher.status(of: lane.queue.name, timeout: .seconds(3)) else {
            return Self.quietInterval
        }
        if lane.isYielding.load(ordering: .relaxed) {
            // A queue must keep a consumer, or it may expire, and monitors raise an alarm.
            if status.consumers == 0 { resume(lane) } else if status.messages == 0 { try await giveAwayWaiting(lane) }
            return Self.quietInterval
        }
        let (state, load) = (states.withLock { $0[lane.index] } ?? LaneState(), pool.runners.load(lane: lane.index))
        let isStalledForLong = state.since <= clock.now.advanced(by: .zero - Self.longStall)
        let hasBacklog = lane.prefetch > 0 && status.messages > Int(lane.prefetch) * status.consumers
        // Each return after a yield brings one more message, so a lane that is over its prefetch keeps its consumer.
        let leavesDueTasks = isStalledForLong && (lane.prefetch == 0 || load.waiting <= lane.prefetch)
        guard status.consumers > 1, status.messages == 0 || leavesDueTasks, try await !hasCelery(lane, status) else {
            if hasBacklog, load.starts >= state.widensAt { widen(lane, load) }
            return Self.quietInterval
        }
        guard pool.runners.load(lane: lane.index).freeSlots == 0 else { return .zero }
        await yield(lane)
        if status.messages == 0 { try await giveAwayWaiting(lane) }
        // For messages that were on their way, and for two workers that have yielded to each other.
        return Self.interval * 2
    }

    private func yield(_ lane: Lane) async {
        lane.isYielding.store(true, ordering: .relaxed)
        isAnyYielding.store(true, ordering: .relaxed)
        broker.submit(.resubscribe(lane))
        await broker.waitForRequests()
    }

    /// A Celery worker takes messages while its slots are busy, and never returns them.
    private func hasCelery(_ lane: Lane, _ status: QueueStatus) async throws(BrokerError) -> Bool {
        guard celery.broker.capabilities.contains(.celeryConsumers) else { return false }
        return try await CeleryConsumerCheck(resources: resources).isAmong(status.consumers, of: lane) ?? true
    }

    private func resume(_ lane: Lane) {
        if lane.isYielding.exchange(false, ordering: .relaxed) { subscribe(lane, window: 1) }
    }

    private func giveAwayWaiting(_ lane: Lane) async throws(BrokerError) {
        guard pool.runners.load(lane: lane.index).waiting > 0 else { return }
        try await checkBrokerAccepts()
        broker.movingCount.add(1, ordering: .relaxed)
        defer { broker.movingCount.subtract(1, ordering: .releasing) }
        let (entries, starts) = (
            pool.runners.removeWaiting(lane: lane.index), pool.runners.load(lane: lane.index).starts
        )
        states.withLock { states in
            let first = max(starts, states[lane.index]?.widensAt ?? 0)
            states[lane.index]?.widensAt = first + entries.count
        }
        await intake.giveAway(entries.map(\.entry), lane: lane.index)
    }

    @Sendable
    private func shareRateLimited(_ lane: Lane, _ status: QueueStatus, keeping part: Double) async throws(BrokerError) {
        guard try await !hasCelery(lane, status) else { return }
        try await checkBrokerAccepts()
        // With a wide window, it would get most of them back.
        await yield(lane)
        broker.movingCount.add(1, ordering: .relaxed)
        defer { broker.movingCount.subtract(1, ordering: .releasing) }
        await intake.giveAway(intake.parts.lines.removeRateLimited(in: lane, keeping: part), lane: lane.index)
    }

    /// A message that is being moved cannot start. So first see that the broker accepts messages, and from this user.
    private func checkBrokerAccepts() async throws(BrokerError) {
        if !celery.broker.capabilities.contains(.deduplication) {
            let probe = BrokerMessage(
                exchange: "",
                routingKey: "chard.nowhere",
                mandatory: false,
                properties: [0, 0],
                body: []
            )
            try await celery.publisher.publish([probe], timeout: .seconds(2))
        }
    }
}
