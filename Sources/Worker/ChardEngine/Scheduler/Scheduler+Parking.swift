import ChardIO
import DequeModule

/// When messages go to a holding queue. A move costs more than a short wait, so it must make room for other tasks.
extension Scheduler {
    /// How a lane with lines has fared lately.
    struct Backlog {
        /// The last review.
        var time: MonotonicTime
        var starts: Int
        /// Whether parking its messages would be quicker than running them.
        var isSlow = false
        /// The lines with messages in memory that may have to be parked, in the order of their next reviews.
        var parkable: Deque<(key: LineKey, number: Int)> = []
        /// How long the messages of each fairness key have waited, all together.
        var waited: [String: Duration] = [:]
        /// The messages that were parked by their keys, those on their way, and whether any were since the last review.
        var parkedCount = 0
        var parkingCount = 0
        var hasParked = false
        var isWide = false
    }

    private static let reviewInterval = Duration.milliseconds(50)
    /// It bounds the cost of a review. The next one goes on with the other lines.
    private static let linesPerReview = 64
    /// What starts within this time is not worth a move.
    private static let patience = Duration.seconds(1)
    /// A line that this many messages have joined is likely to have more in the queue.
    private static let longLine = 8
    /// About what it costs to park a message and to fetch it again.
    private static let moveTime = Duration.milliseconds(1)
    /// A fairness key has a large part of the backlog when its messages have waited this long, all together.
    private static let longWait = Duration.seconds(1)
    /// Further keys stay in their queue, because each line costs a holding queue.
    private static let mostFairLines = 500
    private static let mostCountedKeys = 4096
    /// Each window of parked messages costs a round trip, and the next customer waits until all have been read.
    static let widePlaces = 256
    private static let afterFailure = Duration.seconds(10)

    mutating func parkIfDue(_ line: inout Line) {
        returnFetchedIfExpired(&line)
        let isParkable = !line.held.isEmpty && mayPark(line)
        if isParkable, isDueForParking(line) { park(Array(exchange(&line.held, with: [])), &line) }
        if !isParkable || line.held.isEmpty {
            line.review = nil
        } else if line.review == nil {
            let number = sequence()
            line.review = (number, now)
            watchBacklog(of: line.key.lane)
            lanes[line.key.lane]?.backlog?.parkable.append((line.key, number))
        }
    }

    private func mayPark(_ line: Line) -> Bool {
        let facts = facts(of: line.key.lane)
        if line.key.line.isPause { return facts.mayPark }
        guard facts.mayPark, !facts.isOrdered, line.needs?.waitsInWindow != true else { return false }
        if case .waiting = line.state { return true }
        return line.isFair ? facts.readsAhead : line.isLimited || line.isParked || !facts.hasTurns
    }

    private func isDueForParking(_ line: Line) -> Bool {
        let lane = line.key.lane
        let facts = facts(of: lane)
        guard now >= parksAgainAt || facts.isOrdered else { return false }
        // Those behind parked ones must not pass them.
        if line.isParked || line.key.line.isPause || !facts.hasTurns { return true }
        if line.isLimited, waitsTooLong(line) { return true }
        guard let state = lanes[lane], let backlog = state.backlog, backlog.isSlow else { return false }
        let isClogged = facts.window > 0 && state.counts.forLimit * 2 >= facts.window
        let leavesSlotIdle =
            dispatch.freeSlots(lane) > 0 && dispatch.waiting(lane: lane) + dispatch.turns(lane: lane) == 0
        if line.isLimited, isClogged, line.joined >= Self.longLine || leavesSlotIdle { return true }
        guard line.isFair, facts.readsAhead, dispatch.freeSlots(lane) == 0 else { return false }
        let waited = backlog.waited[line.share.key] ?? .zero
        return waited + Self.reviewInterval * line.held.count >= Self.longWait
            && dispatch.fairTurns(lane: lane) < Self.mostFairLines
    }

    private func waitsTooLong(_ line: Line) -> Bool {
        var start = now
        if case .waiting(let name) = line.state { start = max(now, resources[name]?.refusal?.expectedAt ?? now) }
        return start > (line.held.first?.receivedAt ?? now).advanced(by: Self.patience)
    }

    mutating func park(_ entries: [Entry], _ line: inout Line) {
        let lane = line.key.lane
        line.parkingCount += entries.count
        actions.append(.park(entries, line.key))
        watchBacklog(of: lane)
        lanes[lane]?.backlog?.parkingCount += entries.count
        lanes[lane]?.backlog?.hasParked = true
        if line.isFair { lanes[lane]?.backlog?.waited[line.share.key] = nil }
        guard line.key.line.isPerKey else { return }
        lanes[lane]?.backlog?.parkedCount += entries.count
    }

    mutating func parked(_ key: LineKey, count: Int, in holdingQueue: Int?) {
        var line = take(key)
        line.parkingCount -= count
        lanes[key.lane]?.backlog?.parkingCount -= count
        // A partition's messages start only from its own queue. See `PartitionLines`.
        if let holdingQueue, !facts(of: key.lane).isOrdered {
            line.holdingQueue = holdingQueue
            line.arrivals += 1
        }
        settle(line)
        widenIfStreaming(key.lane)
    }

    /// As under Celery, they then fill the prefetch window. But they still start, also while Redis is unavailable.
    mutating func keepInMemory(_ entries: [Entry], _ key: LineKey) {
        parksAgainAt = now.advanced(by: Self.afterFailure)
        var line = take(key)
        line.parkingCount -= entries.count
        lanes[key.lane]?.backlog?.parkingCount -= entries.count
        for entry in entries { line.hold(entry) }
        settle(line)
    }

    // MARK: Reviews

    private mutating func watchBacklog(of lane: Int) {
        guard lanes[lane]?.backlog == nil else { return }
        lanes[lane, default: LaneState()].backlog = Backlog(time: now, starts: dispatch.load(lane: lane).starts)
        deadlines.set(.lane(lane), to: now.advanced(by: Self.reviewInterval))
    }

    mutating func reviewBacklog(of lane: Int) {
        guard var last = lanes[lane]?.backlog else { return }
        // Without these two, the changes below copy nothing.
        let count = exchange(&last.parkable, with: []).count
        let hasManyKeys = exchange(&last.waited, with: [:]).count > Self.mostCountedKeys
        let starts = dispatch.load(lane: lane).starts
        let wasParking = last.hasParked || last.parkingCount > 0
        if last.isWide, !wasParking || isFull(lane) { setWide(false, lane: lane) }
        lanes[lane]?.backlog?.isSlow = now > last.time.advanced(by: Self.moveTime * (starts - last.starts))
        lanes[lane]?.backlog?.time = now
        lanes[lane]?.backlog?.starts = starts
        lanes[lane]?.backlog?.hasParked = false
        if hasManyKeys { lanes[lane]?.backlog?.waited = [:] }
        var reviewed = 0
        for _ in 0..<count where reviewed < Self.linesPerReview {
            guard let next = lanes[lane]?.backlog?.parkable.popFirst(), lines[next.key]?.review?.number == next.number
            else { continue }
            reviewed += 1
            review(next.key)
        }
        if wasParking || reviewed > 0 || lanes[lane]?.backlog?.parkable.isEmpty == false {
            deadlines.set(.lane(lane), to: now.advanced(by: Self.reviewInterval))
        } else {
            lanes[lane]?.backlog = nil
        }
    }

    private mutating func review(_ key: LineKey) {
        var line = take(key)
        let time = Duration.nanoseconds(now.nanoseconds(since: line.review.take()?.time ?? now))
        settle(line)
        guard let line = lines[key], line.isFair, !line.held.isEmpty else { return }
        lanes[key.lane]?.backlog?.waited[line.share.key, default: .zero] += time * line.held.count
    }

    // MARK: The wide window

    private mutating func widenIfStreaming(_ lane: Int) {
        guard let backlog = lanes[lane]?.backlog, !backlog.isWide, let prefetch = facts(of: lane).widensFrom else {
            return
        }
        if backlog.parkedCount >= prefetch, !isFull(lane) { setWide(true, lane: lane) }
    }

    /// Whether as many messages wait for a slot as a normal window holds.
    private func isFull(_ lane: Int) -> Bool {
        dispatch.screenedCount(lane: lane) + (lanes[lane]?.counts.forSlot ?? 0) >= facts(of: lane).widensFrom ?? 0
    }

    private mutating func setWide(_ isWide: Bool, lane: Int) {
        lanes[lane]?.backlog?.isWide = isWide
        lanes[lane]?.backlog?.parkedCount = 0
        actions.append(.changePrefetch(by: isWide ? Self.widePlaces : -Self.widePlaces, lane: lane))
    }
}
