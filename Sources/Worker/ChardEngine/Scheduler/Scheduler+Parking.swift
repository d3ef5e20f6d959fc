import ChardIO
import DequeModule

/// Decides when messages move to a holding queue. A move costs more than a short wait, so it happens only if it makes
/// room for other tasks.
extension Scheduler {
    /// The recent history of a queue whose lines may have to be parked. A periodic review updates it.
    struct Backlog {
        /// The time of the last review.
        var time: MonotonicTime
        /// How many tasks the queue had started at the last review.
        var starts: Int
        /// Whether parking the queue's messages would be quicker than running them.
        var isSlow = false
        /// The lines with messages in memory that may have to be parked, in the order of their next reviews.
        var parkable: Deque<(key: LineKey, number: Int)> = []
        /// How long the messages of each fairness key have waited, all together.
        var waited: [String: Duration] = [:]
        /// How many messages of per-key lines were parked since the window's width last changed.
        var parkedCount = 0
        /// How many messages are on their way to a holding queue.
        var parkingCount = 0
        /// Whether any message was parked since the last review.
        var hasParked = false
        /// Whether the queue's prefetch is raised by `widePlaces`.
        var isWide = false
    }

    static let reviewInterval = Duration.milliseconds(50)
    /// Limits the cost of a review. The next review continues with the other lines.
    private static let linesPerReview = 64
    /// A message that can start within this time is not worth moving.
    private static let maxWaitInMemory = Duration.seconds(1)
    /// A line that this many messages have joined is likely to have more in the queue.
    private static let longLine = 8
    /// About what it costs to park a message and to fetch it again.
    private static let moveTime = Duration.milliseconds(1)
    /// A fairness key has a large part of the backlog when its messages have waited this long, all together.
    private static let longWait = Duration.seconds(1)
    /// How many fair lines a queue may have. Further keys stay in the queue, because each line costs a holding queue.
    private static let maxFairLines = 500
    /// How many keys `Backlog.waited` may have before it is cleared.
    private static let maxCountedKeys = 4096
    /// How much a wide window adds to the prefetch. Each window of parked messages costs a round trip, and the next
    /// customer waits until all of them have been read.
    static let widePlaces = 256
    /// How long nothing is parked after parking has failed.
    private static let parkingRetryDelay = Duration.seconds(10)

    /// Parks a line's held messages if that is due, and otherwise lists the line for the queue's next review.
    mutating func parkIfDue(_ line: inout Line) {
        returnFetchedIfExpired(&line)
        let isParkable = !line.held.isEmpty && mayPark(line)
        // Messages that cannot follow the parked ones must not pass them either.
        if isParkable, isBrokerBlocked { line.tookHeld = true }
        if isParkable, !isBrokerBlocked, isDueForParking(line) { park(Array(exchange(&line.held, with: [])), &line) }

        if !isParkable || line.held.isEmpty {
            line.review = nil
        } else if line.review == nil {
            let number = sequence()
            line.review = (number, now)
            watchBacklog(of: line.key.lane)
            queues[line.key.lane]?.backlog?.parkable.append((line.key, number))
        }
    }

    /// Whether a line is of a kind that is ever parked in its current state.
    private func mayPark(_ line: Line) -> Bool {
        let facts = facts(of: line.key.lane)
        if line.key.line.isPause { return facts.mayPark }
        guard facts.mayPark, !facts.isOrdered, !line.waitsInWindow else { return false }
        if case .waiting = line.state { return true }
        if line.isFair { return facts.readsAhead }
        return line.isLimited || line.isParked || !facts.hasTurns
    }

    private func isDueForParking(_ line: Line) -> Bool {
        let queueIndex = line.key.lane
        let facts = facts(of: queueIndex)
        guard now >= parksAgainAt || facts.isOrdered else { return false }
        // Messages behind parked ones must not pass them.
        if line.isParked || line.key.line.isPause || !facts.hasTurns { return true }
        if line.isLimited, waitsTooLong(line) { return true }

        guard let state = queues[queueIndex], let backlog = state.backlog, backlog.isSlow else { return false }
        return blocksWindow(line, of: state, facts: facts) || dominatesBacklog(line, of: backlog, facts: facts)
    }

    /// Whether a limited line keeps other tasks out of the prefetch window.
    private func blocksWindow(_ line: Line, of state: QueueState, facts: QueueTraits) -> Bool {
        let queueIndex = line.key.lane
        let isClogged = facts.window > 0 && state.counts.forLimit * 2 >= facts.window
        guard line.isLimited, isClogged else { return false }
        let waitingForSlot = dispatch.waiting(lane: queueIndex) + dispatch.turns(lane: queueIndex)
        let leavesSlotIdle = dispatch.freeSlots(queueIndex) > 0 && waitingForSlot == 0
        return line.joined >= Self.longLine || leavesSlotIdle
    }

    /// Whether a fair line has so much of a busy queue's backlog that it hides the messages of other keys.
    private func dominatesBacklog(_ line: Line, of backlog: Backlog, facts: QueueTraits) -> Bool {
        let queueIndex = line.key.lane
        guard line.isFair, facts.readsAhead, dispatch.freeSlots(queueIndex) == 0 else { return false }
        let waited = backlog.waited[line.share.key] ?? .zero
        return waited + Self.reviewInterval * line.held.count >= Self.longWait
            && dispatch.fairTurns(lane: queueIndex) < Self.maxFairLines
    }

    func waitsTooLong(_ line: Line) -> Bool {
        var start = now
        if case .waiting(let name) = line.state { start = max(now, resources[name]?.refusal?.expectedAt ?? now) }
        let first = line.readAhead.first ?? line.held.first
        return start > (first?.receivedAt ?? now).advanced(by: Self.maxWaitInMemory)
    }

    mutating func park(_ entries: [Entry], _ line: inout Line, isPromotion: Bool = false) {
        let queueIndex = line.key.lane
        line.parkingCount += entries.count
        actions.append(isPromotion ? .promote(entries, line.key) : .park(entries, line.key))
        watchBacklog(of: queueIndex)
        queues[queueIndex]?.backlog?.parkingCount += entries.count
        queues[queueIndex]?.backlog?.hasParked = true
        if line.isFair { queues[queueIndex]?.backlog?.waited[line.share.key] = nil }
        guard line.key.line.isPerKey, !isPromotion else { return }
        queues[queueIndex]?.backlog?.parkedCount += entries.count
    }

    /// Records that messages are no longer on their way to a holding queue.
    mutating func parked(_ key: LineKey, count: Int, in holdingQueue: Int?) {
        var line = take(key)
        line.parkingCount -= count
        queues[key.lane]?.backlog?.parkingCount -= count
        // A partition's messages start only from its own queue. See `PartitionLines`.
        if let holdingQueue, !facts(of: key.lane).isOrdered {
            line.holdingQueue = holdingQueue
            line.arrivals += 1
        }
        settle(line)
        widenIfStreaming(key.lane)
    }

    /// Keeps messages that could not be parked. They fill the prefetch window, as under Celery, but they can still
    /// start, also while Redis is unavailable.
    mutating func keepInMemory(_ entries: [Entry], _ key: LineKey) {
        parksAgainAt = now.advanced(by: Self.parkingRetryDelay)
        var line = take(key)
        line.parkingCount -= entries.count
        queues[key.lane]?.backlog?.parkingCount -= entries.count
        for entry in entries { line.hold(entry) }
        settle(line)
    }

    /// Stops or resumes parking. The next reviews park the lines that have been kept in memory.
    mutating func setBrokerBlocked(_ isBlocked: Bool) {
        isBrokerBlocked = isBlocked
        parksAgainAt = now
    }

    // MARK: Reviews

    private mutating func watchBacklog(of queueIndex: Int) {
        guard queues[queueIndex]?.backlog == nil else { return }
        let backlog = Backlog(time: now, starts: dispatch.load(lane: queueIndex).starts)
        queues[queueIndex, default: QueueState()].backlog = backlog
        deadlines.set(.queue(queueIndex), to: now.advanced(by: Self.reviewInterval))
    }

    /// Updates a queue's backlog, reviews some of its lines, and schedules the next review if one is needed.
    mutating func reviewBacklog(of queueIndex: Int) {
        guard var previous = queues[queueIndex]?.backlog else { return }
        // The copy drops its references to the two collections, so that the changes below do not copy them.
        let count = exchange(&previous.parkable, with: []).count
        let hasManyKeys = exchange(&previous.waited, with: [:]).count > Self.maxCountedKeys

        let starts = dispatch.load(lane: queueIndex).starts
        let wasParking = previous.hasParked || previous.parkingCount > 0
        if previous.isWide, !wasParking || isFull(queueIndex) { setWide(false, lane: queueIndex) }
        let timeToPark = Self.moveTime * (starts - previous.starts)
        queues[queueIndex]?.backlog?.isSlow = now > previous.time.advanced(by: timeToPark)
        queues[queueIndex]?.backlog?.time = now
        queues[queueIndex]?.backlog?.starts = starts
        queues[queueIndex]?.backlog?.hasParked = false
        if hasManyKeys { queues[queueIndex]?.backlog?.waited = [:] }

        let reviewed = reviewLines(of: queueIndex, listed: count)
        let isListEmpty = queues[queueIndex]?.backlog?.parkable.isEmpty ?? true
        if wasParking || reviewed > 0 || !isListEmpty {
            deadlines.set(.queue(queueIndex), to: now.advanced(by: Self.reviewInterval))
        } else {
            queues[queueIndex]?.backlog = nil
        }
    }

    /// Reviews up to `linesPerReview` of the first `count` listed lines, and returns how many it has reviewed.
    private mutating func reviewLines(of queueIndex: Int, listed count: Int) -> Int {
        var reviewed = 0
        for _ in 0..<count where reviewed < Self.linesPerReview {
            guard let next = queues[queueIndex]?.backlog?.parkable.popFirst() else { continue }
            // The line may have left the list since, or have been listed again under another number.
            guard lines[next.key]?.review?.number == next.number else { continue }
            reviewed += 1
            review(next.key)
        }
        return reviewed
    }

    /// Parks a line if that is due, and otherwise adds to its key's waiting time.
    private mutating func review(_ key: LineKey) {
        var line = take(key)
        let time = Duration.nanoseconds(now.nanoseconds(since: line.review.take()?.time ?? now))
        settle(line)
        guard let line = lines[key], line.isFair, !line.held.isEmpty else { return }
        queues[key.lane]?.backlog?.waited[line.share.key, default: .zero] += time * line.held.count
    }

    // MARK: The wide window

    /// Widens a queue's window once a whole window of its messages has been parked.
    private mutating func widenIfStreaming(_ queueIndex: Int) {
        guard let backlog = queues[queueIndex]?.backlog, !backlog.isWide else { return }
        guard let prefetch = facts(of: queueIndex).widensFrom else { return }
        if backlog.parkedCount >= prefetch, !isFull(queueIndex) { setWide(true, lane: queueIndex) }
    }

    /// Whether as many messages wait for a slot as a normal window holds.
    private func isFull(_ queueIndex: Int) -> Bool {
        let waitingInLines = queues[queueIndex]?.counts.forSlot ?? 0
        let normalWindow = facts(of: queueIndex).widensFrom ?? 0
        return dispatch.screenedCount(lane: queueIndex) + waitingInLines >= normalWindow
    }

    private mutating func setWide(_ isWide: Bool, lane queueIndex: Int) {
        queues[queueIndex]?.backlog?.isWide = isWide
        queues[queueIndex]?.backlog?.parkedCount = 0
        actions.append(.changePrefetch(by: isWide ? Self.widePlaces : -Self.widePlaces, lane: queueIndex))
    }
}
