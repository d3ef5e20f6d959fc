import ChardIO
import DequeModule

/// Tracks which messages have been screened. In each queue, they are the front of `waiting`.
extension PriorityDispatch {
    func isScreened(lane: Int) -> Bool { queues[lane].isScreened }
    func requiresScreening(lane: Int) -> Bool { queues[lane].access == .screened }
    func screenedCount(lane: Int) -> Int { queues[lane].screened }

    mutating func excludeFromScreening(lane: Int) { queues[lane].isScreened = false }

    /// When the oldest message was received that has no free slot and has not been screened.
    var oldestUnscreened: MonotonicTime? {
        queues.indices.lazy.compactMap { freeSlots($0) == 0 ? firstUnscreened($0) : nil }.min()
    }

    /// The most urgent queue with a message to screen. Unless the queue requires screening, that message must have been
    /// received by `time`, and have no free slot.
    func queueToScreen(receivedBy time: MonotonicTime) -> Int? {
        order.first { lane in
            guard let received = firstUnscreened(lane) else { return false }
            return queues[lane].access == .screened || (received <= time && freeSlots(lane) == 0)
        }
    }

    private func firstUnscreened(_ lane: Int) -> MonotonicTime? {
        guard queues[lane].isScreened, queues[lane].screened < queues[lane].waiting.count else { return nil }
        return queues[lane].waiting[queues[lane].screened].receivedAt ?? MonotonicTime(nanoseconds: 0)
    }

    func unscreened(_ limit: Int, lane: Int) -> [Entry] {
        Array(queues[lane].waiting[queues[lane].screened...].prefix(limit))
    }

    /// Marks messages as screened, and removes those that go elsewhere.
    ///
    /// - Parameters:
    ///   - numbers: The numbers of the entries from `unscreened`. Entries that have left meanwhile are skipped.
    ///   - stays: Called with an index into `numbers` and its entry. It returns whether the entry stays in the queue.
    mutating func finishScreening(_ numbers: [Int], lane: Int, stays: (Int, inout Entry) -> Bool) {
        let start = queues[lane].screened
        var end = start
        var kept: [Entry] = []
        for (index, number) in numbers.enumerated() where end < queues[lane].waiting.count {
            guard queues[lane].waiting[end].number == number else { continue }
            var entry = queues[lane].waiting[end]
            end += 1
            if !stays(index, &entry) {
                queues[lane].count -= 1
                waitingCount -= 1
            } else if entry.rank == .due {
                queues[lane].insertDue(entry)
            } else {
                kept.append(entry)
            }
        }

        queues[lane].waiting.replaceSubrange(start..<end, with: kept)
        queues[lane].screened += kept.count
        if kept.count < end - start { queues[lane].announced = min(queues[lane].announced, start) }
    }

    /// Marks all messages of a queue as not screened, after a change of the rules.
    ///
    /// - Parameters:
    ///   - entries: Messages that have left for a line. They return to their former positions.
    ///   - isRequired: Whether only screened messages start from now on.
    mutating func screenAgain(adding entries: [Entry], isRequired: Bool, lane: Int) {
        guard queues[lane].isScreened else { return }
        queues[lane].access = isRequired ? .screened : .all
        queues[lane].screened = 0

        var returning = entries
        if isRequired {
            returning += queues[lane].due.filter { $0.rank != .turn }
            queues[lane].due.removeAll { $0.rank != .turn }
        }
        guard !returning.isEmpty else { return }

        for index in returning.indices { returning[index].needs = nil }
        queues[lane].waiting = Deque((queues[lane].waiting + returning).sorted { $0.number < $1.number })
        queues[lane].announced = 0
        queues[lane].count += entries.count
        waitingCount += entries.count
    }
}
