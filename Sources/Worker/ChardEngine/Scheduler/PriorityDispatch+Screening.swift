import ChardIO
import DequeModule

/// Tracks which messages have been screened. In each queue, they are the front of `waiting`.
extension PriorityDispatch {
    func isScreened(lane: Int) -> Bool { lanes[lane].isScreened }
    func requiresScreening(lane: Int) -> Bool { lanes[lane].access == .screened }
    func screenedCount(lane: Int) -> Int { lanes[lane].screened }

    mutating func excludeFromScreening(lane: Int) { lanes[lane].isScreened = false }

    /// When the oldest message was received that has no free slot and has not been screened.
    var oldestUnscreened: MonotonicTime? {
        lanes.indices.lazy.compactMap { freeSlots($0) == 0 ? firstUnscreened($0) : nil }.min()
    }

    /// The most urgent queue with a message to screen. Unless the queue requires screening, that message must have been
    /// received by `time`, and have no free slot.
    func laneToScreen(receivedBy time: MonotonicTime) -> Int? {
        order.first { lane in
            guard let received = firstUnscreened(lane) else { return false }
            return lanes[lane].access == .screened || (received <= time && freeSlots(lane) == 0)
        }
    }

    private func firstUnscreened(_ lane: Int) -> MonotonicTime? {
        guard lanes[lane].isScreened, lanes[lane].screened < lanes[lane].waiting.count else { return nil }
        return lanes[lane].waiting[lanes[lane].screened].receivedAt ?? MonotonicTime(nanoseconds: 0)
    }

    func unscreened(_ limit: Int, lane: Int) -> [Entry] {
        Array(lanes[lane].waiting[lanes[lane].screened...].prefix(limit))
    }

    /// Marks messages as screened, and removes those that go elsewhere.
    ///
    /// - Parameters:
    ///   - numbers: The numbers of the entries from `unscreened`. Entries that have left meanwhile are skipped.
    ///   - stays: Called with an index into `numbers` and its entry. It returns whether the entry stays in the queue.
    mutating func finishScreening(_ numbers: [Int], lane: Int, stays: (Int, inout Entry) -> Bool) {
        let start = lanes[lane].screened
        var end = start
        var kept: [Entry] = []
        for (index, number) in numbers.enumerated() where end < lanes[lane].waiting.count {
            guard lanes[lane].waiting[end].number == number else { continue }
            var entry = lanes[lane].waiting[end]
            end += 1
            if !stays(index, &entry) {
                lanes[lane].count -= 1
                waitingCount -= 1
            } else if entry.rank == .due {
                lanes[lane].due.append(entry)
            } else {
                kept.append(entry)
            }
        }

        lanes[lane].waiting.replaceSubrange(start..<end, with: kept)
        lanes[lane].screened += kept.count
        if kept.count < end - start { lanes[lane].announced = min(lanes[lane].announced, start) }
    }

    /// Marks all messages of a queue as not screened, after a change of the rules.
    ///
    /// - Parameters:
    ///   - entries: Messages that have left for a line. They return to their former positions.
    ///   - isRequired: Whether only screened messages start from now on.
    mutating func screenAgain(adding entries: [Entry], isRequired: Bool, lane: Int) {
        guard lanes[lane].isScreened else { return }
        lanes[lane].access = isRequired ? .screened : .all
        lanes[lane].screened = 0

        var returning = entries
        if isRequired {
            returning += lanes[lane].due.filter { $0.rank != .turn }
            lanes[lane].due.removeAll { $0.rank != .turn }
        }
        guard !returning.isEmpty else { return }

        for index in returning.indices { returning[index].needs = nil }
        lanes[lane].waiting = Deque((lanes[lane].waiting + returning).sorted { $0.number < $1.number })
        lanes[lane].announced = 0
        lanes[lane].count += entries.count
        waitingCount += entries.count
    }
}
