import ChardIO

/// Keeps a queue's prefetched messages from waiting in this worker while another one is idle. It has no lock, task or clock.
///
/// A lane is *stalled* if none of its slots has become free for a while. If its queue is empty then, and has another
/// consumer, the lane *yields*: it cancels its consumer, and moves its messages back. While the queue has messages, every
/// worker is busy, and nothing moves. A lane that has been stalled for long then only cancels its consumer, so that due
/// messages go to others.
///
/// After yielding, its window is *narrow*: it takes only what it can start, until its tasks are quick again or a backlog
/// forms. That lasts for at least as many starts as it has moved messages, so a task is moved only a few times.
///
/// Each worker has rate limits of its own. So the tasks that wait for one are shared with each consumer that the queue gains.
struct YieldPolicy {
    /// The state of the lane when an event occurs.
    struct Load {
        var slots: Int
        var prefetch: Int
        var running = 0
        var freeSlots = 0
        /// Messages that wait for a slot, and when the first of them was received.
        var waiting = 0
        var oldest: MonotonicTime?
        /// Messages that wait in the window for their rate limit.
        var rateLimited = 0
        var starts = 0
        /// Changes whenever a slot that the lane could use is taken.
        var progress = 0
        var isHeldUp = false
        var hasEarlyAcknowledgements = false

        /// A new consumer would get a new window, and take more of such a backlog.
        var isFullOfRateLimited: Bool { prefetch > 0 && rateLimited >= prefetch }
    }

    enum Event {
        /// The load may have changed, or ``deadline`` has come.
        case looked
        case counted(messages: Int, consumers: Int)
        case queueMissing
        case checkedForCelery(isFound: Bool)
        /// The number of messages that `giveAway` or `shareRateLimited` has moved.
        case moved(Int)
        case failed(isDenied: Bool)
    }

    enum Action: Equatable {
        case cancelConsumer
        /// Starts a new consumer with a narrow window, or with the whole prefetch for 0.
        case subscribe(window: Int)
        case ask(Request)
    }

    /// Work for the broker. Each request ends with one event, and only one is under way at a time.
    enum Request: Equatable {
        case count
        /// A Celery worker takes messages while its slots are busy, and never returns them.
        case checkForCelery(consumers: Int)
        case giveAway
        case shareRateLimited(keeping: Double)
    }

    private enum Phase {
        case idle
        case counting(isStalled: Bool)
        case offeringSlots(messages: Int, consumers: Int)
        case offeringRateLimited(keeping: Double)
        case givingAway(pause: Duration)
        case sharing
    }

    /// The shortest time between two looks, and how long a slot of a narrow window may be idle.
    static let interval = Duration.milliseconds(25)
    private static let stall = Duration.milliseconds(100)
    private static let longStall = Duration.seconds(1)
    /// A lane that makes progress yields when a message has waited for `slowWait`, but only once in `slowPause`.
    private static let slowWait = Duration.seconds(2)
    private static let slowPause = Duration.seconds(10)
    /// The time until the next count, after one that has changed nothing, has failed, or was denied.
    private static let quietPause = Duration.milliseconds(750)
    private static let failurePause = Duration.seconds(5)
    private static let denialPause = Duration.seconds(3600)
    /// This many starts without a stall, besides two for each running task, end a narrow window.
    private static let quickStarts = 8

    /// When it needs the event `looked` at the latest. Also send that after the last request has ended.
    private(set) var deadline = MonotonicTime.distantFuture
    private(set) var isYielding = false
    private var phase = Phase.idle

    /// `Load.progress` at the last look, and since when it has had that value without a free slot.
    private var progress = 0
    private var busySince = MonotonicTime.distantFuture
    /// When the queue was last counted during this stall.
    private var lastCheck: MonotonicTime?
    private var nextCheck = MonotonicTime(nanoseconds: 0)
    private var nextSlowYield = MonotonicTime(nanoseconds: 0)

    /// 0 while the window is wide.
    private var narrowWindow = 0
    private var startsAtStall = 0
    private var startsAtSubscription = 0
    private var idleSince: MonotonicTime?
    /// The number of starts from which the window may be wide again.
    private var widensAt = 0

    /// The queue's consumers at the last count, while several tasks wait for their rate limit.
    private var knownConsumers: Int?
    private var nextCount = MonotonicTime(nanoseconds: 0)

    mutating func handle(_ event: Event, _ load: Load, now: MonotonicTime) -> [Action] {
        switch (event, phase) {
        case (.looked, _): return look(load, now)
        case (.counted(let messages, let consumers), .counting(let isStalled)):
            nextCount = now.advanced(by: Self.quietPause)
            // A backlog gives a new consumer its share anyway.
            if let part = ownPart(among: consumers, load), messages == 0 {
                return ask(.checkForCelery(consumers: consumers), .offeringRateLimited(keeping: part))
            }
            guard isStalled else { return finish() }
            return decide(messages: messages, consumers: consumers, load, now)
        case (.checkedForCelery(isFound: true), .offeringSlots(let messages, let consumers)):
            return stay(messages: messages, consumers: consumers, load, now)
        case (.checkedForCelery(isFound: false), .offeringSlots(let messages, _)):
            guard load.freeSlots == 0 else { return finish() }
            // A short pause, for messages that were on their way, and for two workers that have yielded to each other.
            let pause = Self.interval * 2
            return yield() + (messages == 0 ? ask(.giveAway, .givingAway(pause: pause)) : finish(now, after: pause))
        case (.checkedForCelery(isFound: false), .offeringRateLimited(let part)):
            // With a wide window, it would get most of them back.
            return yield() + ask(.shareRateLimited(keeping: part), .sharing)
        case (.moved(let count), .givingAway(let pause)):
            widensAt = max(widensAt, load.starts) + count
            return finish(now, after: pause)
        case (.queueMissing, _):
            nextCount = now.advanced(by: Self.quietPause)
            return finish(now, after: Self.quietPause)
        case (.failed(let isDenied), _):
            let pause = isDenied ? Self.denialPause : Self.failurePause
            nextCount = now.advanced(by: pause)
            return resume() + finish(now, after: pause)
        default: return finish()
        }
    }

    // MARK: Looking

    private mutating func look(_ load: Load, _ now: MonotonicTime) -> [Action] {
        deadline = .distantFuture
        if load.rateLimited <= 1 { knownConsumers = nil }
        let hasProgressed = exchange(&progress, with: load.progress) != load.progress
        if load.freeSlots > 0 || hasProgressed {
            busySince = .distantFuture
            lastCheck = nil
        }
        var actions = load.freeSlots > 0 ? lookAtFree(load, now) : lookAtBusy(load, now, hasProgressed: hasProgressed)
        guard case .idle = phase else { return actions }
        let check = timeOfCheck(load, now)
        let count = load.rateLimited > 1 ? nextCount : .distantFuture
        if now >= check {
            if now < busySince.advanced(by: Self.stall) { nextSlowYield = now.advanced(by: Self.slowPause) }
            lastCheck = now
        }
        if now >= min(check, count) {
            actions += ask(.count, .counting(isStalled: now >= check))
        } else {
            deadline = min(deadline, check, count)
        }
        return actions
    }

    private mutating func lookAtBusy(_ load: Load, _ now: MonotonicTime, hasProgressed: Bool) -> [Action] {
        let actions = hasProgressed ? resume() : []
        busySince = min(busySince, now)
        idleSince = nil
        guard now >= busySince.advanced(by: Self.stall) else { return actions + widenIfQuick(load) }
        startsAtStall = load.starts
        return actions
    }

    private mutating func lookAtFree(_ load: Load, _ now: MonotonicTime) -> [Action] {
        if isYielding {
            startsAtStall = load.starts
            return fillFreeSlots(load)
        }
        let actions = widenIfQuick(load)
        // The window may be full of messages that are running or wait for their rate limit, while slots are free.
        guard narrowWindow > 0, load.running + load.rateLimited >= narrowWindow, load.waiting == 0,
            load.starts != startsAtSubscription, !load.isFullOfRateLimited
        else {
            idleSince = nil
            return actions
        }
        let since = idleSince ?? now
        guard now < since.advanced(by: Self.interval) else { return fillFreeSlots(load) }
        idleSince = since
        deadline = since.advanced(by: Self.interval)
        return actions
    }

    /// When a lane without a free slot counts its queue, to see whether another worker is idle.
    private func timeOfCheck(_ load: Load, _ now: MonotonicTime) -> MonotonicTime {
        guard load.freeSlots == 0, !load.isHeldUp, load.running > 0 || load.waiting > 0 || isYielding else {
            return .distantFuture
        }
        let isSlow = now >= nextSlowYield && load.oldest.map { now >= $0.advanced(by: Self.slowWait) } == true
        let time = max(nextCheck, isSlow ? now : busySince.advanced(by: Self.stall))
        // A stalled lane without messages yields too if it has room. Otherwise it would get those that others return.
        let hasRoom = load.running > 0 && (load.hasEarlyAcknowledgements || load.prefetch > load.slots)
        if load.waiting > 0 || isYielding || hasRoom && lastCheck == nil { return time }
        // It may still get due messages.
        let last = lastCheck.flatMap { $0 >= busySince.advanced(by: Self.longStall) ? $0 : nil } ?? busySince
        return max(time, last.advanced(by: Self.longStall))
    }

    // MARK: Yielding

    private mutating func decide(messages: Int, consumers: Int, _ load: Load, _ now: MonotonicTime) -> [Action] {
        if isYielding {
            // A queue must keep a consumer, or it may expire, and monitors raise an alarm.
            guard consumers > 0 else { return resume() + finish(now, after: Self.quietPause) }
            guard messages == 0, load.waiting > 0 else { return finish(now, after: Self.quietPause) }
            return ask(.giveAway, .givingAway(pause: Self.quietPause))
        }
        let isStalledForLong = busySince <= now.advanced(by: .zero - Self.longStall)
        // Each return after a yield brings one more message, so a lane that is over its prefetch keeps its consumer.
        let leavesDueTasks = isStalledForLong && (load.prefetch == 0 || load.waiting <= load.prefetch)
        guard consumers > 1, messages == 0 || leavesDueTasks else {
            return stay(messages: messages, consumers: consumers, load, now)
        }
        return ask(.checkForCelery(consumers: consumers), .offeringSlots(messages: messages, consumers: consumers))
    }

    private mutating func stay(messages: Int, consumers: Int, _ load: Load, _ now: MonotonicTime) -> [Action] {
        let hasBacklog = load.prefetch > 0 && messages > load.prefetch * consumers
        return finish(now, after: Self.quietPause) + (hasBacklog ? widen(load) : [])
    }

    /// The part of its rate-limited tasks that this worker keeps; nil unless the queue has gained consumers.
    private mutating func ownPart(among others: Int, _ load: Load) -> Double? {
        guard load.rateLimited > 1 else { return nil }
        // This worker counts even while it yields.
        let consumers = max(1, others + (isYielding ? 1 : 0))
        guard let before = exchange(&knownConsumers, with: consumers), consumers > before else { return nil }
        return Double(before) / Double(consumers)
    }

    private mutating func yield() -> [Action] {
        isYielding = true
        return [.cancelConsumer]
    }

    private mutating func resume() -> [Action] { isYielding ? subscribe(window: 1) : [] }

    private mutating func ask(_ request: Request, _ next: Phase) -> [Action] {
        phase = next
        return [.ask(request)]
    }

    private mutating func finish() -> [Action] {
        phase = .idle
        return []
    }

    private mutating func finish(_ now: MonotonicTime, after pause: Duration) -> [Action] {
        nextCheck = now.advanced(by: pause)
        return finish()
    }

    // MARK: The narrow window

    private mutating func fillFreeSlots(_ load: Load) -> [Action] {
        startsAtSubscription = load.starts
        idleSince = nil
        return subscribe(window: load.freeSlots)
    }

    private mutating func widenIfQuick(_ load: Load) -> [Action] {
        load.starts - startsAtStall > Self.quickStarts + 2 * load.running ? widen(load) : []
    }

    /// A new consumer gets a whole window, so the messages of an earlier wide one must have started.
    private mutating func widen(_ load: Load) -> [Action] {
        // `widensAt` does not include the messages that are being moved yet.
        if case .givingAway = phase { return [] }
        guard narrowWindow > 0, !isYielding, load.starts >= widensAt, load.waiting <= narrowWindow,
            !load.isFullOfRateLimited
        else { return [] }
        return subscribe(window: 0)
    }

    private mutating func subscribe(window: Int) -> [Action] {
        isYielding = false
        narrowWindow = window
        return [.subscribe(window: window)]
    }
}
