import ChardIO
import Synchronization

/// Notices when a lane with fairness has a backlog, and decides which keys are parked so that the worker can read past them.
///
/// Without a backlog, fairness does nothing. With one, the prefetched messages start by their keys' run time.
final class FairBacklog: EngineComponent {
    private struct LaneState {
        /// The last sample.
        var time = MonotonicTime(nanoseconds: 0)
        var starts = 0
        var wasBusy = false
        var hasBacklog = false
        /// How many messages make a key heavy.
        var threshold = FairBacklog.heavy
        /// The messages of each key since the backlog began, or since `remembered` messages were counted.
        var counts: [String: Int] = [:]
        var total = 0

        var nextSample: MonotonicTime { time.advanced(by: .milliseconds(hasBacklog ? 500 : 100)) }

        mutating func count(_ key: String) {
            if total == FairBacklog.remembered { (counts, total) = ([:], 0) }
            counts[key, default: 0] += 1
            total += 1
        }
    }

    /// A key is parked from this many messages on, or when one of them has waited for `longWait`. Two are enough once a
    /// backlog has lasted, if its tasks take five times as long as a move.
    private static let (heavy, remembered) = (8, 4096)
    private static let longWait = Duration.seconds(1)
    /// Further keys stay in the queue until a line is empty. Each line costs a holding queue.
    static let mostLines = 500
    /// If tasks start more often than this, running a backlog takes no longer than parking it.
    private static let shortestInterval = Duration.milliseconds(1)

    let resources: EngineResources
    private let states = Mutex<[Int: LaneState]>([:])
    private let isAnyBusy = Atomic(false)

    init(_ resources: EngineResources) { self.resources = resources }

    var hasBacklog: Bool { isAnyBusy.load(ordering: .relaxed) }

    /// Returns when it wants to be called again.
    ///
    /// - Parameter screenAgain: Gets the lanes whose waiting messages may now have to be parked.
    func look(screenAgain: (_ lane: Int) -> Void) -> MonotonicTime {
        let now = clock.now
        var next = MonotonicTime.distantFuture
        for lane in pool.lanes.all where lane.isFair.load(ordering: .relaxed) {
            let due = states.withLock { $0[lane.index]?.nextSample } ?? now
            next = min(next, now < due ? due : sample(lane.index, at: now, screenAgain))
        }
        return next
    }

    private func sample(_ lane: Int, at now: MonotonicTime, _ screenAgain: (Int) -> Void) -> MonotonicTime {
        let load = pool.runners.load(lane: lane)
        let isBusy = load.freeSlots == 0 && load.waiting + load.fairCalls > 0
        let (had, has, next) = states.withLock { states in
            var state = states[lane] ?? LaneState()
            let moveTime = Self.shortestInterval * (load.starts - state.starts)
            let isSlow = now >= state.time.advanced(by: moveTime)
            state.threshold = state.hasBacklog && now >= state.time.advanced(by: moveTime * 5) ? 2 : Self.heavy
            let had = exchange(&state.hasBacklog, with: isBusy && state.wasBusy && (isSlow || load.fairCalls > 0))
            (state.time, state.starts, state.wasBusy) = (now, load.starts, isBusy)
            if !isBusy { (state.counts, state.total) = ([:], 0) }
            states[lane] = state
            isAnyBusy.store(states.values.contains(where: \.hasBacklog), ordering: .relaxed)
            return (had, state.hasBacklog, state.nextSample)
        }
        if had != has { pool.runners.setContested(has, lane: lane) }
        let isOverdue = load.oldest.map { now >= $0.advanced(by: Self.longWait) } == true
        if has, !had || isOverdue && load.fairCalls < Self.mostLines { screenAgain(lane) }
        return isBusy ? next : .distantFuture
    }

    /// Whether a prefetched message of this key is to be parked.
    ///
    /// - Parameter isNew: False if it has been screened before.
    func shouldPark(_ share: Share, _ delivery: Delivery, isNew: Bool) -> Bool {
        guard delivery.lane.readsAhead.load(ordering: .relaxed) else { return false }
        let lane = delivery.lane.index
        let isHeavy = states.withLock { states in
            if isNew { states[lane]?.count(share.key) }
            return states[lane].flatMap { $0.hasBacklog ? $0.counts[share.key] ?? 0 >= $0.threshold : nil }
        }
        guard let isHeavy else { return false }
        let isOverdue = delivery.receivedAt.map { clock.now >= $0.advanced(by: Self.longWait) } == true
        return (isHeavy || isOverdue)
            && pool.runners.load(lane: lane).fairCalls < Self.mostLines
    }
}
