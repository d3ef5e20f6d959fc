import ChardIO

/// Keeps a queue's prefetched messages from waiting in this worker while another one is idle. It has no lock, task or
/// clock.
///
/// A consumer is *stalled* if none of its slots has become free for a while. If its queue is empty then, and has
/// another consumer, it *yields*: it is cancelled, and its messages are moved back to the queue. While the queue has
/// messages, every worker is busy, and nothing moves. A consumer that has been stalled for long is then only cancelled,
/// so that due messages go to others.
///
/// After yielding, the prefetch window is *narrow*: the worker takes only what it can start, until its tasks are quick
/// again or a backlog forms. That lasts for at least as many starts as it has moved messages, so a task is moved only a
/// few times.
///
/// Each worker has rate limits of its own, so the tasks that wait for one are shared with each consumer that the queue
/// gains.
struct YieldPolicy {
    /// The state of the queue in this worker when an event occurs.
    struct Load {
        var slots: Int
        var prefetch: Int
        var running = 0
        var freeSlots = 0
        /// How many messages wait for a slot.
        var waiting = 0
        /// When the first of those messages was received.
        var oldest: MonotonicTime?
        /// How many messages wait in the window for their rate limit.
        var rateLimited = 0
        var starts = 0
        /// A counter that changes whenever a slot that the queue could use is taken.
        var progress = 0
        var isHeldUp = false
        var hasEarlyAcknowledgements = false

        /// Whether rate-limited messages fill the window. A new consumer would get a new window, and take more of them.
        var isFullOfRateLimited: Bool { prefetch > 0 && rateLimited >= prefetch }
    }

    enum Event {
        /// The load may have changed, or ``deadline`` has come.
        case tick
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
        /// Count the queue's messages and consumers.
        case count
        /// Check whether a Celery worker consumes the queue. It takes messages while its slots are busy, and never
        /// returns them.
        case checkForCelery(consumers: Int)
        /// Move the messages that wait for a slot back to the queue.
        case giveAway
        /// Move the rate-limited messages back to the queue, except for the fraction `keeping`.
        case shareRateLimited(keeping: Double)
    }

    /// The request that is under way, with what is needed to handle its result.
    private enum Phase {
        case idle
        case counting(isStalled: Bool)
        case offeringSlots(messages: Int, consumers: Int)
        case offeringRateLimited(keeping: Double)
        case givingAway(pause: Duration)
        case sharing
    }

    /// The shortest time between two checks of the load, and how long a slot of a narrow window may be idle.
    static let interval = Duration.milliseconds(25)
    /// How long no slot must become free for the consumer to be stalled, and to be stalled for long.
    private static let stall = Duration.milliseconds(100)
    private static let longStall = Duration.seconds(1)
    /// A consumer that makes progress yields when a message has waited for `slowWait`, but only once in `slowPause`.
    private static let slowWait = Duration.seconds(2)
    private static let slowPause = Duration.seconds(10)
    /// The time until the next count, after one that has changed nothing, has failed, or was denied.
    private static let quietPause = Duration.milliseconds(750)
    private static let failurePause = Duration.seconds(5)
    private static let denialPause = Duration.seconds(3600)
    /// This many starts without a stall, besides two for each running task, end a narrow window.
    private static let quickStarts = 8

    /// The latest time at which the policy needs the event `tick`. Send that event also after the last request has
    /// ended.
    private(set) var deadline = MonotonicTime.distantFuture
    private(set) var isYielding = false
    private var phase = Phase.idle

    /// The value of `Load.progress` at the last check of the load.
    private var progress = 0
    /// Since when `progress` has not changed and no slot has been free.
    private var busySince = MonotonicTime.distantFuture
    /// When the queue was last counted during this stall.
    private var lastCheck: MonotonicTime?
    private var nextCheck = MonotonicTime(nanoseconds: 0)
    private var nextSlowYield = MonotonicTime(nanoseconds: 0)

    /// The size of the narrow window, or 0 while the window is wide.
    private var narrowWindow = 0
    /// The value of `Load.starts` at the last stall.
    private var startsAtStall = 0
    /// The value of `Load.starts` when the narrow window was last renewed to fill free slots.
    private var startsAtSubscription = 0
    /// Since when a full narrow window has left a slot idle.
    private var idleSince: MonotonicTime?
    /// The number of starts from which the window may be wide again.
    private var widensAt = 0

    /// The number of the queue's consumers at the last count. Nil unless several tasks wait for their rate limit.
    private var knownConsumers: Int?
    private var nextCount = MonotonicTime(nanoseconds: 0)

    /// Applies an event, and returns the actions that the caller must carry out in order.
    mutating func handle(_ event: Event, _ load: Load, now: MonotonicTime) -> [Action] {
        switch (event, phase) {
        case (.tick, _): return checkLoad(load, at: now)
        case (.counted(let messages, let consumers), .counting(let isStalled)):
            nextCount = now.advanced(by: Self.quietPause)
            // A backlog gives a new consumer its share anyway.
            if let part = updateConsumers(consumers, load: load), messages == 0 {
                return ask(.checkForCelery(consumers: consumers), entering: .offeringRateLimited(keeping: part))
            }
            guard isStalled else { return finish() }
            return decide(messages: messages, consumers: consumers, load: load, at: now)
        case (.checkedForCelery(isFound: true), .offeringSlots(let messages, let consumers)):
            return stay(messages: messages, consumers: consumers, load: load, at: now)
        case (.checkedForCelery(isFound: false), .offeringSlots(let messages, _)):
            guard load.freeSlots == 0 else { return finish() }
            // The pause is short. It is for messages that were on their way, and for two workers that have yielded to
            // each other.
            let pause = Self.interval * 2
            guard messages == 0 else { return yield() + finish(at: now, pausing: pause) }
            return yield() + ask(.giveAway, entering: .givingAway(pause: pause))
        case (.checkedForCelery(isFound: false), .offeringRateLimited(let part)):
            // The consumer yields first, because with a wide window it would get most of the messages back.
            return yield() + ask(.shareRateLimited(keeping: part), entering: .sharing)
        case (.moved(let count), .givingAway(let pause)):
            widensAt = max(widensAt, load.starts) + count
            return finish(at: now, pausing: pause)
        case (.queueMissing, _):
            nextCount = now.advanced(by: Self.quietPause)
            return finish(at: now, pausing: Self.quietPause)
        case (.failed(let isDenied), _):
            let pause = isDenied ? Self.denialPause : Self.failurePause
            nextCount = now.advanced(by: pause)
            return resume() + finish(at: now, pausing: pause)
        default: return finish()
        }
    }

    // MARK: Checking the load

    /// Adjusts the window to the load, and counts the queue if that is due.
    private mutating func checkLoad(_ load: Load, at now: MonotonicTime) -> [Action] {
        deadline = .distantFuture
        if load.rateLimited <= 1 { knownConsumers = nil }
        let hasProgressed = exchange(&progress, with: load.progress) != load.progress
        if load.freeSlots > 0 || hasProgressed {
            busySince = .distantFuture
            lastCheck = nil
        }
        var actions: [Action]
        if load.freeSlots > 0 {
            actions = checkFree(load, at: now)
        } else {
            actions = checkBusy(load, at: now, hasProgressed: hasProgressed)
        }
        guard case .idle = phase else { return actions }

        let check = timeOfCheck(load, at: now)
        let count = load.rateLimited > 1 ? nextCount : .distantFuture
        if now >= check {
            if now < busySince.advanced(by: Self.stall) { nextSlowYield = now.advanced(by: Self.slowPause) }
            lastCheck = now
        }
        if now >= min(check, count) {
            actions += ask(.count, entering: .counting(isStalled: now >= check))
        } else {
            deadline = min(deadline, check, count)
        }
        return actions
    }

    private mutating func checkBusy(_ load: Load, at now: MonotonicTime, hasProgressed: Bool) -> [Action] {
        let actions = hasProgressed ? resume() : []
        busySince = min(busySince, now)
        idleSince = nil
        guard now >= busySince.advanced(by: Self.stall) else { return actions + widenIfQuick(load) }
        startsAtStall = load.starts
        return actions
    }

    private mutating func checkFree(_ load: Load, at now: MonotonicTime) -> [Action] {
        if isYielding {
            startsAtStall = load.starts
            return fillFreeSlots(load)
        }
        let actions = widenIfQuick(load)
        // The window may be full of messages that are running or wait for their rate limit, while slots are free.
        let isWindowFull = narrowWindow > 0 && load.running + load.rateLimited >= narrowWindow && load.waiting == 0
        guard isWindowFull, load.starts != startsAtSubscription, !load.isFullOfRateLimited else {
            idleSince = nil
            return actions
        }

        let since = idleSince ?? now
        guard now < since.advanced(by: Self.interval) else { return fillFreeSlots(load) }
        idleSince = since
        deadline = since.advanced(by: Self.interval)
        return actions
    }

    /// Whether the window has room for more messages. A stalled consumer with room yields even if nothing waits,
    /// because it would get the messages that others return.
    private func hasRoom(_ load: Load) -> Bool {
        load.running > 0 && (load.hasEarlyAcknowledgements || load.prefetch > load.slots)
    }

    /// When a consumer without a free slot counts its queue, to see whether another worker is idle.
    private func timeOfCheck(_ load: Load, at now: MonotonicTime) -> MonotonicTime {
        guard load.freeSlots == 0, !load.isHeldUp, load.running > 0 || load.waiting > 0 || isYielding else {
            return .distantFuture
        }
        let slowSince = load.oldest?.advanced(by: Self.slowWait) ?? .distantFuture
        let isSlow = now >= nextSlowYield && now >= slowSince
        let time = max(nextCheck, isSlow ? now : busySince.advanced(by: Self.stall))
        if load.waiting > 0 || isYielding || (hasRoom(load) && lastCheck == nil) { return time }

        // A consumer without room may still get due messages, so it is checked after each long stall.
        let firstLongStall = busySince.advanced(by: Self.longStall)
        guard let lastCheck, lastCheck >= firstLongStall else { return max(time, firstLongStall) }
        return max(time, lastCheck.advanced(by: Self.longStall))
    }

    // MARK: Yielding

    /// Decides from the count of a stalled consumer's queue whether to yield.
    private mutating func decide(messages: Int, consumers: Int, load: Load, at now: MonotonicTime) -> [Action] {
        if isYielding {
            // A queue must keep a consumer, or it may expire, and monitors raise an alarm.
            guard consumers > 0 else { return resume() + finish(at: now, pausing: Self.quietPause) }
            guard messages == 0, load.waiting > 0 else { return finish(at: now, pausing: Self.quietPause) }
            return ask(.giveAway, entering: .givingAway(pause: Self.quietPause))
        }

        let isStalledForLong = busySince <= now.advanced(by: .zero - Self.longStall)
        // Each return after a yield brings one more message, so a worker that is over its prefetch keeps its consumer.
        let leavesDueTasks = isStalledForLong && (load.prefetch == 0 || load.waiting <= load.prefetch)
        guard consumers > 1, messages == 0 || leavesDueTasks else {
            return stay(messages: messages, consumers: consumers, load: load, at: now)
        }
        let next = Phase.offeringSlots(messages: messages, consumers: consumers)
        return ask(.checkForCelery(consumers: consumers), entering: next)
    }

    /// Keeps the consumer, and widens its window if the queue has a backlog.
    private mutating func stay(messages: Int, consumers: Int, load: Load, at now: MonotonicTime) -> [Action] {
        let hasBacklog = load.prefetch > 0 && messages > load.prefetch * consumers
        return finish(at: now, pausing: Self.quietPause) + (hasBacklog ? widen(load) : [])
    }

    /// Records the number of the queue's consumers. If it has grown, returns the fraction of its rate-limited tasks
    /// that this worker keeps.
    private mutating func updateConsumers(_ others: Int, load: Load) -> Double? {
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

    /// Ends a yield, with a window of one message.
    private mutating func resume() -> [Action] { isYielding ? subscribe(window: 1) : [] }

    private mutating func ask(_ request: Request, entering next: Phase) -> [Action] {
        phase = next
        return [.ask(request)]
    }

    private mutating func finish() -> [Action] {
        phase = .idle
        return []
    }

    /// Ends the current request, and delays the next check for a stall.
    private mutating func finish(at now: MonotonicTime, pausing pause: Duration) -> [Action] {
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

    /// Ends the narrow window. A new consumer gets a whole window, so the messages of an earlier wide one must have
    /// started.
    private mutating func widen(_ load: Load) -> [Action] {
        // `widensAt` does not include the messages that are being moved yet.
        if case .givingAway = phase { return [] }
        guard narrowWindow > 0, !isYielding, load.starts >= widensAt else { return [] }
        guard load.waiting <= narrowWindow, !load.isFullOfRateLimited else { return [] }
        return subscribe(window: 0)
    }

    private mutating func subscribe(window: Int) -> [Action] {
        isYielding = false
        narrowWindow = window
        return [.subscribe(window: window)]
    }
}
