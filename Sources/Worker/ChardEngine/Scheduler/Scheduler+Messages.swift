import ChardIO
import DequeModule
import OrderedCollections

/// Counts, lists and removes the messages that have not started, wherever they wait in memory.
extension Scheduler {
    /// How many entries wait for a slot of the worker. Lines count with their messages, or with their turns if those
    /// are more.
    var waitingCount: Int { dispatch.waitingCount + (readyCount == 0 ? 0 : max(0, readyCount - dispatch.turnCount)) }

    func load(lane queueIndex: Int) -> PriorityDispatch.LaneLoad {
        var load = dispatch.load(lane: queueIndex)
        load.waiting += queues[queueIndex]?.counts.forSlot ?? 0
        return load
    }

    private func counts(of key: LineKey) -> Line.Counts { lines[key]?.counts ?? Line.Counts() }

    /// Up to `limit` messages that have not started: first those without needs, and then those in lines.
    func entries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries = dispatch.waitingEntries(limit: limit)
        for key in keys() where entries.count < limit {
            guard let line = lines[key] else { continue }
            entries += (line.fetched + line.readAhead + line.held).prefix(limit - entries.count).map { ($0, key.lane) }
        }
        return entries
    }

    /// Removes the messages of one queue or of all, and returns them in their order.
    ///
    /// - Parameter isAll: Whether to also remove fetched messages, and those that wait for a limit.
    mutating func removeWaiting(lane queueIndex: Int?, isAll: Bool) -> [(entry: Entry, lane: Int)] {
        var removed = dispatch.removeWaiting(lane: queueIndex)
        guard !lines.isEmpty || !resources.isEmpty else { return removed }

        for key in keys(in: queueIndex) where isAll || counts(of: key).forSlot > 0 {
            var line = take(key)
            let entries = isAll ? removeMessages(of: &line) : Array(exchange(&line.held, with: []))
            removed += entries.map { ($0, key.lane) }
            if isAll { line.keepsSlotUntil = now }
            settle(line)
        }
        if isAll, queueIndex == nil {
            for name in resourceNames { freeSpares(of: name) }
        }
        return removed.sorted { ($0.lane, $0.entry.number) < ($1.lane, $1.entry.number) }
    }

    /// The first message of each line that holds up a partition.
    var partitionHeads: [(entry: Entry, lane: Int)] {
        let held = lines.values.filter { facts(of: $0.key.lane).isOrdered }.sorted { $0.number < $1.number }
        return held.compactMap { line in line.held.first.map { ($0, line.key.lane) } }
    }

    /// Takes a partition's messages out of their lines, and puts them at the front of its queue.
    mutating func returnHeld(lane queueIndex: Int) {
        var entries: [Entry] = []
        for key in keys(in: queueIndex) {
            var line = take(key)
            entries += exchange(&line.held, with: [])
            line.retryAt = now
            settle(line)
        }
        for index in entries.indices { entries[index].needs = nil }
        dispatch.prepend(entries.sorted { $0.number < $1.number }, lane: queueIndex)
    }

    /// Removes the newest messages of each line that waits in the queue's prefetch window, keeping the fraction `part`.
    mutating func removeFromWindow(lane queueIndex: Int, keeping part: Double) -> [Entry] {
        var removed: [Entry] = []
        for key in keys(in: queueIndex) where counts(of: key).inWindow > 0 {
            var line = take(key)
            let leaving = line.held.count - Int((Double(line.held.count) * part).rounded(.up))
            removed += line.held.suffix(leaving)
            line.held.removeLast(leaving)
            settle(line)
        }
        return removed
    }

    /// The name of a task that waits for its rate limit in the queue's prefetch window.
    func taskInWindow(lane queueIndex: Int) -> String? {
        for key in keys(in: queueIndex) where counts(of: key).inWindow > 0 {
            if case .rate(let task, _) = key.line { return task }
        }
        return nil
    }

    mutating func removeMessages(of line: inout Line) -> [Entry] {
        removeFetched(of: &line) + removeReadAhead(of: &line) + exchange(&line.held, with: [])
    }

    /// The lines of which this worker has a fetched message, each with the holding queue that the message would return
    /// to.
    var linesWithFetched: [(key: LineKey, holdingQueue: Int)] {
        let fetching = lines.values.filter { $0.fetchedRunning + $0.fetched.count + $0.readAhead.count > 0 }
        var sources: OrderedDictionary<LineKey, Int> = [:]
        for line in fetching.sorted(by: { $0.number < $1.number }) {
            let overflow = line.key.overflow ?? line.key
            if let holdingQueue = line.readAhead.first?.holdingQueue { sources[overflow] = Int(holdingQueue) }
            guard line.fetchedRunning + line.fetched.count > 0 else { continue }
            sources[line.isSourceOverflow ? overflow : line.key] = line.source
        }
        return sources.map { ($0.key, $0.value) }
    }

    /// The holding queues of the queue's fair lines that no limit holds up.
    func fairBacklog(lane queueIndex: Int) -> [Int] {
        keys(in: queueIndex).compactMap { key in
            guard let line = lines[key], line.isFair else { return nil }
            if case .waiting = line.state { return nil }
            return line.holdingQueue
        }
    }

    /// Whether any message of the queue is on its way to a holding queue.
    func isParking(lane queueIndex: Int) -> Bool { queues[queueIndex]?.backlog?.parkingCount ?? 0 > 0 }

    /// The rate limits and concurrency limits that hold up a line with a key, in no order.
    var exhaustedLimits: [FlowLine] {
        resources.compactMap { name, resource in
            let holdsUpKeyedLine = name.keyed == nil && resource.waiters.contains { $0.key.line.keyed != nil }
            return holdsUpKeyedLine ? name : nil
        }
    }
}
