import ChardIO
import DequeModule
import Synchronization

struct LineKey: Sendable, Hashable {
    var lane: Int
    var line: FlowLine
}

/// What one worker knows about a line. It is pure.
///
/// A few messages wait briefly in memory. If there are more, or they wait longer, all of them are parked, which keeps their
/// order. While the line may be able to move, it has a *call* among the worker's deliveries. A call that gets a slot asks
/// for a permit, and then takes the first message.
struct WaitingLine {
    /// The messages in memory, and when they are to be parked.
    var held: Deque<TaskRun> = []
    var heldUntil = MonotonicTime.distantFuture
    /// Set while `Screening` moves messages to it, which later ones must not overtake.
    var expectsMessages = false
    /// Set while it may have parked messages.
    var holdingQueue: Int?
    /// Whether the last call has taken a message from memory.
    var tookHeld = false
    /// The messages on their way there, and the number of batches that have arrived.
    var parkingCount = 0
    var arrivals = 0
    /// The messages from its holding queue that this worker has not finished, and where they would return to.
    var fetched: (count: Int, holdingQueue: Int) = (0, 0)
    /// How many messages of other lines its calls have fetched in a row.
    var strangers = 0
    /// Those of them that were fetched for later calls, how many more are on their way, and when a call last took one.
    var ahead: Deque<PriorityDispatch.Entry> = []
    var aheadCount = 0
    var lastTaken: MonotonicTime?
    /// How many calls in a row have come quickly.
    var quickCalls = 0
    /// Until then, it is assumed to have no parked messages, although it is still open.
    var emptyUntil = MonotonicTime(nanoseconds: 0)

    /// The tokens of the concurrency slots that this worker has, and their limit when the last was taken.
    var slots: Set<String> = []
    var limit = Int.max
    /// The slot of a task that has just ended, kept for the next call.
    var spare: Holds.Slot?

    var isCalled = false
    private(set) var isBlocked = false
    /// Nothing unblocks it before this time.
    var notBefore = MonotonicTime(nanoseconds: 0)
    /// Counts the events that may have let it move, so that a call that was under way does not block it again.
    private(set) var wakeUps = 0
    /// The calls in a row that got no permit.
    var misses = 0
    /// Since when it has had messages that could have started with a permit.
    var since: MonotonicTime?
    var timer = MonotonicTime.distantFuture
    /// The priority of its first message, as far as this worker knows. See `PriorityScale`.
    var rank: Int?
    /// When a call or a task of it last gave up a slot.
    var lastSlot = MonotonicTime(nanoseconds: 0)
    /// Until then, its calls go first, and wait for a token in their slot.
    var keepsSlotUntil = MonotonicTime(nanoseconds: 0)

    /// The weight of its fairness key, as of the last message that this worker has seen.
    var weight = 1.0
    /// Set while its first message, which was fetched, waits in memory for a throttle.
    var head: (cost: Int, until: MonotonicTime)?
    /// Whether it is one of the `LineWaiters`, which alone wake it, and its place among them until it is served.
    var isAmongWaiters = false
    var place: Int?
    /// The order in which this worker has met its lines.
    let number: Int

    /// A shorter wait for a slot is the machine's delay.
    static let slowCall = Duration.milliseconds(100)

    init(number: Int = 0) { self.number = number }

    var hasMessages: Bool { !held.isEmpty || !ahead.isEmpty || holdingQueue != nil }
    var isParked: Bool { holdingQueue != nil || parkingCount > 0 }
    /// Whether a new message has to wait behind others.
    var isWaiting: Bool { !held.isEmpty || !ahead.isEmpty || isParked || expectsMessages }
    /// Whether its first message is known. An expected one may precede those in memory, but not the parked ones.
    var hasFirst: Bool { expectsMessages ? holdingQueue != nil : hasMessages }

    func isUnused(at now: MonotonicTime) -> Bool {
        !isWaiting && !isCalled && slots.isEmpty && spare == nil && fetched.count == 0 && now >= emptyUntil
            && !isAmongWaiters && aheadCount == 0
    }

    func share(of line: FlowLine) -> Share {
        Share(key: line.keyed?.fair, weight: weight, rank: line.keyed?.rank ?? rank)
    }

    /// Returns whether the caller must queue a call.
    mutating func beginCall(at now: MonotonicTime) -> Bool {
        since = isWaiting ? since ?? now : nil
        guard !isCalled, !isAmongWaiters,
            spare != nil || hasFirst && !isBlocked && now >= notBefore && slots.count < limit
        else {
            return false
        }
        isCalled = true
        return true
    }

    /// - Parameter wakeUps: From the start of the call.
    mutating func block(unlessWokenSince wakeUps: Int) {
        (isCalled, isBlocked) = (false, wakeUps == self.wakeUps)
    }

    /// A call has got a slot. A rate limit allows no burst, so starts that slow tasks have kept it from are lost. It then keeps
    /// a slot for three times as long, because its tasks are older than those in the queue.
    mutating func noteAnswer(to turn: Turn, at now: MonotonicTime) {
        guard now > turn.time.advanced(by: Self.slowCall) else { return }
        since = since.map { max($0, now) }
        let lost = Duration.nanoseconds(now.nanoseconds(since: max(turn.time, lastSlot)))
        guard turn.key.line.isRate, lost > Self.slowCall, !turn.state.withLock(\.wasOutranked) else { return }
        if now >= keepsSlotUntil { keepsSlotUntil = now.advanced(by: lost * 3) }
    }

    mutating func expectMessages() {
        if !isWaiting { rank = nil }
        expectsMessages = true
    }

    mutating func unblock() { (isBlocked, wakeUps) = (false, wakeUps + 1) }

    /// Gates finish out of order, so it sorts the message in.
    mutating func hold(_ run: TaskRun, until end: MonotonicTime) {
        if held.isEmpty { heldUntil = end }
        let before = held.lastIndex { $0.delivery.frame.deliveryTag < run.delivery.frame.deliveryTag }
        held.insert(run, at: before.map { $0 + 1 } ?? 0)
    }
}
