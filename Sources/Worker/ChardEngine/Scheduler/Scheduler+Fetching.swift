import ChardIO
import DequeModule
import OrderedCollections

/// Fetches parked messages from holding queues, one for each turn.
extension Scheduler {
    /// How long a line waits after a fetch has failed.
    private static let fetchRetryDelay = Duration.milliseconds(250)
    /// A message that was fetched ahead is requeued after this time, so that other workers can start it.
    private static let maxFetchedAheadTime = Duration.seconds(1)
    /// A fetched message that waits for a resource returns to the broker after this time, well before
    /// RabbitMQ's `consumer_timeout`.
    static let maxHoldTime = Duration.seconds(600)

    /// Records that another worker has parked messages of a line.
    mutating func markParked(_ key: LineKey, in holdingQueue: Int) {
        guard lines[key]?.holdingQueue == nil, !facts(of: key.lane).isOrdered else { return }
        noteOwner(key, of: holdingQueue)
        var line = take(key)
        line.holdingQueue = holdingQueue
        settle(line)
    }

    /// Handles the result of a fetch, and starts the message unless it was fetched ahead.
    mutating func receive(_ result: FetchResult, of fetch: Fetch) {
        switch result {
        case .message(let entry, let isOfOtherLine, let weight):
            var line = takeLine(after: fetch)
            line.weight = weight ?? line.weight
            append(entry, from: fetch.holdingQueue, to: &line)
            countSharedQueueIfNeeded(after: fetch, isOfOtherLine: isOfOtherLine, line: &line)
            finish(fetch, line: line)
        case .overflow(let message):
            readAhead(message, of: fetch)
            var line = takeLine(after: fetch)
            line.foreignFetches = 0
            line.rank = facts(of: fetch.key.lane).scale?.rank(message.entry.batch, message.entry.index)
            settle(line)
        case .nothing:
            markEmpty(fetch, isShared: false)
            finish(fetch, line: takeLine(after: fetch))
        case .unavailable:
            var line = takeLine(after: fetch)
            line.retryAt = now.advanced(by: Self.fetchRetryDelay)
            finish(fetch, line: line)
        }
    }

    /// Takes the fetch's line out of the scheduler's table, and records that the fetch has ended.
    private mutating func takeLine(after fetch: Fetch) -> Line {
        var line = take(fetch.key)
        if fetch.isAhead { line.fetchesAhead -= 1 }
        if fetch.key.line.isOverflow { line.asking -= 1 }
        return line
    }

    /// Starts the line's first fetched message if a turn has waited for this fetch, and puts the line back.
    private mutating func finish(_ fetch: Fetch, line: consuming Line) {
        if !fetch.isAhead, !line.fetched.isEmpty { startFirst(&line) }
        settle(line)
    }

    private mutating func append(_ entry: consuming Entry, from holdingQueue: Int, to line: inout Line) {
        entry.number = dispatch.nextNumber(lane: line.key.lane)
        entry.holdingQueue = Int32(clamping: holdingQueue)
        line.rank = facts(of: line.key.lane).scale?.rank(entry.batch, entry.index)
        line.source = holdingQueue
        line.isSourceOverflow = false
        line.fetched.append(entry)
    }

    /// Finds out when a line has no messages left in a holding queue that it shares with other lines.
    ///
    /// Such a queue may never be empty. The line is empty once it has fetched more messages of other lines in a row
    /// than the queue holds. Asking for the queue's length costs a round trip, so it is done after 1, 2, 4, 8… of them.
    private mutating func countSharedQueueIfNeeded(after fetch: Fetch, isOfOtherLine: Bool, line: inout Line) {
        line.foreignFetches = isOfOtherLine ? line.foreignFetches + 1 : 0
        let isPowerOfTwo = line.foreignFetches.nonzeroBitCount == 1
        if isPowerOfTwo { actions.append(.countHoldingQueue(fetch, foreignFetches: line.foreignFetches)) }
    }

    /// Records that a line has no parked messages left, unless more have arrived since the fetch began.
    mutating func markEmpty(_ fetch: Fetch, isShared: Bool) {
        guard lines[fetch.key]?.arrivals == fetch.arrivals else { return }
        guard lines[fetch.key]?.holdingQueue == fetch.holdingQueue else { return }

        var line = take(fetch.key)
        line.holdingQueue = nil
        line.foreignFetches = 0
        line.emptyUntil = now.advanced(by: HoldLimits.openAfterArrival)
        overflows[fetch.key]?.index.markAllRead()
        // The holding queue stays open while this worker has one of its messages, which returns there if the worker
        // dies.
        let hasMessage = line.fetchedRunning + line.fetched.count > 0 || overflows[fetch.key]?.lines.isEmpty == false
        // Any message that is being parked may be on its way to an overflow queue.
        let parkingInQueue = queues[line.key.lane]?.backlog?.parkingCount ?? 0
        let parkingCount = line.key.line.isOverflow ? parkingInQueue : line.parkingCount
        if parkingCount == 0, isShared || !hasMessage {
            actions.append(.close(line.key, holdingQueue: fetch.holdingQueue, isShared: isShared))
        }
        settle(line)
    }

    /// Fetches a message for a later turn, which would otherwise keep its slot idle for a round trip. That matters only
    /// for quick tasks that need no permit.
    mutating func fetchAheadIfQuick(_ line: inout Line) {
        let previousStart = exchange(&line.lastStart, with: now)
        let isQuick = previousStart.map { now < $0.advanced(by: Self.shortTime) } ?? false
        guard isQuick, line.wasLastRunShort, line.isFair, line.resources.isEmpty else { return }
        guard let holdingQueue = line.holdingQueue else { return }
        guard line.fetched.count + line.fetchesAhead < dispatch.slots(lane: line.key.lane) else { return }

        line.fetchesAhead += 1
        let fetch = Fetch(key: line.key, holdingQueue: holdingQueue, arrivals: line.arrivals, isAhead: true)
        actions.append(.fetchAhead(fetch))
    }

    /// When the line's first fetched message must go back to the broker.
    func expiry(ofFetchedIn line: Line) -> MonotonicTime? {
        guard let receivedAt = line.fetched.first?.receivedAt else { return nil }
        return receivedAt.advanced(by: line.resources.isEmpty ? Self.maxFetchedAheadTime : Self.maxHoldTime)
    }

    mutating func returnFetchedIfExpired(_ line: inout Line) {
        guard now >= expiry(ofFetchedIn: line) ?? .distantFuture else { return }
        let entries = removeFetched(of: &line)
        if line.resources.isEmpty || isBrokerBlocked || !facts(of: line.key.lane).mayPark {
            actions.append(.requeue(entries, lane: line.key.lane))
        } else {
            park(entries, &line)
        }
    }

    /// Removes a line's fetched messages, which the caller returns to their holding queue.
    func removeFetched(of line: inout Line) -> [Entry] {
        if !line.fetched.isEmpty, !line.isSourceOverflow { line.holdingQueue = line.holdingQueue ?? line.source }
        return Array(exchange(&line.fetched, with: []))
    }
}
