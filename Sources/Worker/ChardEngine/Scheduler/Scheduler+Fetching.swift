import ChardIO
import DequeModule

/// Messages that come back from a holding queue, one for each turn.
extension Scheduler {
    private static let afterUnavailable = Duration.milliseconds(250)
    /// A message that was fetched ahead goes back after this time, for other workers.
    private static let longestAhead = Duration.seconds(1)
    /// One that waits for its throttle is parked again, well before RabbitMQ's `consumer_timeout`.
    private static let longestHold = Duration.seconds(600)

    mutating func found(_ key: LineKey, in holdingQueue: Int) {
        guard lines[key]?.holdingQueue == nil, !facts(of: key.lane).isOrdered else { return }
        var line = take(key)
        line.holdingQueue = holdingQueue
        settle(line)
    }

    mutating func receive(_ result: FetchResult, of fetch: Fetch) {
        if case .nothing = result { emptied(fetch, isShared: false) }
        var line = take(fetch.key)
        if fetch.isAhead { line.fetchesAhead -= 1 }
        switch result {
        case .message(var entry, let isStranger, let weight):
            line.weight = weight ?? line.weight
            entry.number = dispatch.nextNumber(lane: fetch.key.lane)
            entry.holdingQueue = Int32(clamping: fetch.holdingQueue)
            line.fetched.append(entry)
            line.source = fetch.holdingQueue
            line.rank = facts(of: fetch.key.lane).scale?.rank(entry.batch, entry.index)
            line.strangers = isStranger ? line.strangers + 1 : 0
            // It is empty once it has seen all of a shared holding queue.
            if line.strangers.nonzeroBitCount == 1 { actions.append(.count(fetch, strangers: line.strangers)) }
        case .nothing: break
        case .unavailable: line.retryAt = now.advanced(by: Self.afterUnavailable)
        }
        if !fetch.isAhead, !line.fetched.isEmpty { startFirst(&line) }
        settle(line)
    }

    mutating func emptied(_ fetch: Fetch, isShared: Bool) {
        guard let known = lines[fetch.key], known.arrivals == fetch.arrivals, known.holdingQueue == fetch.holdingQueue
        else { return }
        var line = take(fetch.key)
        line.holdingQueue = nil
        line.strangers = 0
        line.emptyUntil = now.advanced(by: HoldLimits.openAfterArrival)
        // A fetched message returns to the holding queue if this worker dies.
        if line.parkingCount == 0, isShared || line.fetchedRunning + line.fetched.count == 0 {
            actions.append(.close(line.key, holdingQueue: fetch.holdingQueue, isShared: isShared))
        }
        settle(line)
    }

    /// A turn would otherwise keep its slot idle for a round trip. That matters for quick tasks that need no permit.
    mutating func fetchAheadIfQuick(_ line: inout Line) {
        let isQuick = exchange(&line.lastStart, with: now).map { now < $0.advanced(by: Self.shortTime) } ?? false
        guard isQuick, line.wasLastRunShort, line.isFair, line.resources.isEmpty, let holdingQueue = line.holdingQueue,
            line.fetched.count + line.fetchesAhead < dispatch.slots(lane: line.key.lane)
        else { return }
        line.fetchesAhead += 1
        let fetch = Fetch(key: line.key, holdingQueue: holdingQueue, arrivals: line.arrivals, isAhead: true)
        actions.append(.fetchAhead(fetch))
    }

    func expiry(ofFetchedIn line: Line) -> MonotonicTime? {
        line.fetched.first?.receivedAt?.advanced(by: line.resources.isEmpty ? Self.longestAhead : Self.longestHold)
    }

    mutating func returnFetchedIfExpired(_ line: inout Line) {
        guard now >= expiry(ofFetchedIn: line) ?? .distantFuture else { return }
        let entries = removeFetched(of: &line)
        if line.resources.isEmpty {
            actions.append(.requeue(entries, lane: line.key.lane))
        } else {
            park(entries, &line)
        }
    }

    /// They go back to their holding queue.
    func removeFetched(of line: inout Line) -> [Entry] {
        if !line.fetched.isEmpty { line.holdingQueue = line.holdingQueue ?? line.source }
        return Array(exchange(&line.fetched, with: []))
    }
}
