import ChardIO
import DequeModule
import OrderedCollections

/// Reads the overflow queues, in which the keys of a task wait when no holding queue is free.
///
/// An overflow queue is read only from its front, one message at a time, so each key keeps its order. A message that
/// has been read waits in its line's `readAhead`. A line that waits there for long is *promoted*: it gets a holding queue
/// of its own, to which its further messages are passed on.
///
/// A key whose messages are all in the overflow queue has no line, no deadline and no entry in the store.
extension Scheduler {
    /// What this worker knows about one overflow queue.
    struct Overflow {
        var index = OverflowIndex()
        /// The lines of which this worker holds messages from the queue, each with the number that have not started.
        var lines: [LineKey: Int] = [:]
        /// The sum of those numbers.
        var readAheadCount = 0
        /// Whether the store is being asked for a holding queue.
        var isReserving = false
        var nextReview = MonotonicTime(nanoseconds: 0)

        var isUnused: Bool { lines.isEmpty && !isReserving && index.isEmpty }

        mutating func add(_ key: LineKey, at position: OverflowIndex.Position) {
            index.add(key, at: position, held: lines.keys)
        }

        /// - Parameter count: Nil if this worker holds no message of the line.
        mutating func setReadAheadCount(_ count: Int?, of key: LineKey) {
            readAheadCount += (count ?? 0) - (lines[key] ?? 0)
            lines[key] = count
        }
    }

    /// How many messages of one overflow queue may wait in memory. While that many cannot move, it is not read.
    static let maxReadAhead = 256
    /// Other workers do not report the holding queues that they free, so the store is asked again after this time.
    private static let reserveRetryDelay = Duration.seconds(1)

    // MARK: Parking

    /// Whether the messages that a line is parking must go to the overflow queue, even if a holding queue is free. They
    /// must not pass their own key's messages, and a new key must not take the holding queue that an older one needs.
    func mustOverflow(_ key: LineKey) -> Bool {
        guard let line = lines[key], let overflow = key.overflow else { return false }
        if line.followsOverflow { return true }
        return line.holdingQueue == nil && line.promotedCount == 0 && lines[overflow]?.holdingQueue != nil
    }

    /// Records that messages of a line have arrived in its overflow queue.
    mutating func overflowed(_ key: LineKey, at positions: [OverflowIndex.Position], in holdingQueue: Int) {
        guard let overflow = key.overflow else { return }
        for position in positions { overflows[overflow, default: Overflow()].add(key, at: position) }
        lines[key]?.followsOverflow = true
        parked(key, count: positions.count, in: nil)
        parked(overflow, count: 0, in: holdingQueue)
    }

    /// Updates what a changed line and its overflow queue know about each other.
    mutating func followOverflow(_ line: inout Line) {
        guard !overflows.isEmpty || line.followsOverflow, let overflow = line.key.overflow else { return }
        line.promotedCount = min(line.promotedCount, line.parkingCount)

        // Messages that are being parked go where the line's earlier ones have gone.
        let wasFollowing = line.followsOverflow && line.parkingCount > 0
        let isInQueue = overflows[overflow]?.index.contains(line.key) ?? false
        line.followsOverflow = wasFollowing || isInQueue || !line.readAhead.isEmpty
        line.waitsForOverflow = isInQueue && isBrokerBlocked

        let count = line.readAhead.count + line.promotedCount
        let isHeld = count > 0 || (line.isSourceOverflow && line.fetchedRunning + line.fetched.count > 0)
        overflows[overflow]?.setReadAheadCount(isHeld ? count : nil, of: line.key)
    }

    // MARK: Reading

    /// Gives a message that was fetched from an overflow queue to its line.
    mutating func readAhead(_ message: OverflowMessage, of fetch: Fetch) {
        overflows[fetch.key, default: Overflow()].index.markRead(at: message.position)
        var line = take(LineKey(lane: fetch.key.lane, line: message.line))
        var entry = message.entry
        entry.number = dispatch.nextNumber(lane: fetch.key.lane)
        entry.holdingQueue = Int32(clamping: fetch.holdingQueue)
        line.readAhead.append(entry)
        line.isLimited = true
        line.weight = message.weight ?? line.weight
        line.rank = line.rank ?? facts(of: fetch.key.lane).scale?.rank(entry.batch, entry.index)
        if !line.isReadAheadNext { promote(&line) }
        settle(line)
    }

    /// Removes the messages that a line has read ahead, which the caller returns to the overflow queue.
    mutating func removeReadAhead(of line: inout Line) -> [Entry] {
        guard !line.readAhead.isEmpty, let overflow = line.key.overflow else { return [] }
        overflows[overflow]?.index.rewind()
        return Array(exchange(&line.readAhead, with: []))
    }

    /// Removes the messages that were read from a queue's overflow queues before `time`, which the caller deletes.
    mutating func removeReadAhead(lane queueIndex: Int, before time: MonotonicTime) -> [Entry] {
        var removed: [Entry] = []
        for key in keys(in: queueIndex) where lines[key]?.readAhead.isEmpty == false {
            var line = take(key)
            while line.readAhead.first?.receivedAt ?? time < time { removed.append(line.readAhead.removeFirst()) }
            settle(line)
        }
        return removed
    }

    /// The indices of the queues of which this worker has read messages ahead.
    var queuesWithReadAhead: Set<Int> { Set(overflows.lazy.filter { $0.value.readAheadCount > 0 }.map(\.key.lane)) }

    // MARK: Reviews

    /// Stops or resumes the reading of each overflow queue, and reviews those that are due.
    mutating func reviewOverflows() {
        for key in Array(overflows.keys) {
            if overflows[key]?.readAheadCount != 0, overflows[key]?.isReserving == false { reviewIfDue(key) }

            let isFull = isReadAheadFull(key)
            if lines[key]?.isReadAheadFull == !isFull {
                var line = take(key)
                line.isReadAheadFull = isFull
                settle(line)
            }
            if overflows[key]?.isUnused == true { overflows[key] = nil }
        }
    }

    private func isReadAheadFull(_ key: LineKey) -> Bool { overflows[key]?.readAheadCount ?? 0 >= Self.maxReadAhead }

    private mutating func reviewIfDue(_ overflow: LineKey) {
        if now >= overflows[overflow]?.nextReview ?? now {
            overflows[overflow]?.nextReview = now.advanced(by: Self.reviewInterval)
            let keys = overflows[overflow].map { Array($0.lines.keys) } ?? []
            let waiting = keys.compactMap { key in lines[key].flatMap { WaitingLine($0, isSlow: waitsTooLong($0)) } }
            if waiting.contains(where: { now >= $0.since.advanced(by: Self.maxHoldTime) }) {
                requeueReadAhead(of: waiting.sorted { $0.number < $1.number }.map(\.key), lane: overflow.lane)
            } else {
                reserveForLongest(of: waiting, in: overflow)
            }
        }
        if let time = overflows[overflow]?.nextReview { deadlines.set(.line(overflow), to: time) }
    }

    /// A line that has read messages ahead.
    private struct WaitingLine {
        let key: LineKey
        let count: Int
        /// The number of its first message, and when that was read.
        let number: Int
        let since: MonotonicTime
        let isSlow: Bool

        init?(_ line: Line, isSlow: Bool) {
            guard let first = line.readAhead.first else { return nil }
            key = line.key
            count = line.readAhead.count
            number = first.number
            since = first.receivedAt ?? .distantFuture
            self.isSlow = isSlow
        }
    }

    /// Returns messages to the front of their overflow queue, from which they are read again.
    private mutating func requeueReadAhead(of keys: [LineKey], lane queueIndex: Int) {
        var entries: [Entry] = []
        for key in keys {
            var line = take(key)
            entries += removeReadAhead(of: &line)
            settle(line)
        }
        actions.append(.requeue(entries.sorted { $0.number < $1.number }, lane: queueIndex))
    }

    // MARK: Promotion

    private func mayPromote(lane queueIndex: Int) -> Bool {
        !isBrokerBlocked && now >= parksAgainAt && facts(of: queueIndex).mayPark
    }

    /// Asks for a holding queue for the line whose promotion makes the most room.
    private mutating func reserveForLongest(of waiting: [WaitingLine], in overflow: LineKey) {
        guard mayPromote(lane: overflow.lane) else { return }
        let candidates = isReadAheadFull(overflow) ? waiting : waiting.filter(\.isSlow)
        guard let longest = candidates.min(by: { ($1.count, $0.number) < ($0.count, $1.number) }) else { return }
        overflows[overflow]?.isReserving = true
        actions.append(.reserve(longest.key))
    }

    /// Promotes a line if the store has given it a holding queue.
    mutating func reserved(_ key: LineKey, isGranted: Bool) {
        guard let overflow = key.overflow else { return }
        overflows[overflow]?.isReserving = false
        overflows[overflow]?.nextReview = now.advanced(by: isGranted ? .zero : Self.reserveRetryDelay)
        guard isGranted else { return }

        var line = take(key)
        promote(&line)
        settle(line)
    }

    /// Moves the messages that a line has read ahead to its own holding queue.
    private mutating func promote(_ line: inout Line) {
        guard !line.readAhead.isEmpty, mayPromote(lane: line.key.lane) else { return }
        line.promotedCount += line.readAhead.count
        park(Array(exchange(&line.readAhead, with: [])), &line, isPromotion: true)
    }
}

extension LineKey {
    /// The line of the overflow queue that this line may be parked in. Nil if it always gets a holding queue.
    var overflow: LineKey? { line.overflow.map { LineKey(lane: lane, line: $0) } }
}
