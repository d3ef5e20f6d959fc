import ChardIO
import DequeModule

/// Tracks which messages have been screened. In each queue, they are the front of `waiting`.
extension PriorityDispatch {
    func isScreened(lane queueIndex: Int) -> Bool { queues[queueIndex].isScreened }
    func requiresScreening(lane queueIndex: Int) -> Bool { queues[queueIndex].access == .screened }
    func screenedCount(lane queueIndex: Int) -> Int { queues[queueIndex].screened }

    mutating func excludeFromScreening(lane queueIndex: Int) { queues[queueIndex].isScreened = false }

    /// When the oldest message was received that has no free slot and has not been screened.
    var oldestUnscreened: MonotonicTime? {
        queues.indices.lazy.compactMap { freeSlots($0) == 0 ? firstUnscreened($0) : nil }.min()
    }

    /// The most urgent queue with a message to screen. Unless the queue requires screening, that message must have been
    /// received by `time`, and have no free slot.
    func queueToScreen(receivedBy time: MonotonicTime) -> Int? {
        order.first { queueIndex in
            guard let received = firstUnscreened(queueIndex) else { return false }
            return queues[queueIndex].access == .screened || (received <= time && freeSlots(queueIndex) == 0)
        }
    }

    private func firstUnscreened(_ queueIndex: Int) -> MonotonicTime? {
        guard queues[queueIndex].isScreened, queues[queueIndex].screened < queues[queueIndex].waiting.count else {
            return nil
        }
        return queues[queueIndex].waiting[queues[queueIndex].screened].receivedAt ?? MonotonicTime(nanoseconds: 0)
    }

    func unscreened(_ limit: Int, lane queueIndex: Int) -> [Entry] {
        Array(queues[queueIndex].waiting[queues[queueIndex].screened...].prefix(limit))
    }

    /// Marks messages as screened, and removes those that go elsewhere.
    ///
    /// - Parameters:
    ///   - numbers: The numbers of the entries from `unscreened`. Entries that have left meanwhile are skipped.
    ///   - stays: Called with an index into `numbers` and its entry. It returns whether the entry stays in the queue.
    mutating func finishScreening(_ numbers: [Int], lane queueIndex: Int, stays: (Int, inout Entry) -> Bool) {
        let start = queues[queueIndex].screened
        var end = start
        var kept: [Entry] = []
        for (index, number) in numbers.enumerated() where end < queues[queueIndex].waiting.count {
            guard queues[queueIndex].waiting[end].number == number else { continue }
            var entry = queues[queueIndex].waiting[end]
            end += 1
            if !stays(index, &entry) {
                queues[queueIndex].count -= 1
                waitingCount -= 1
            } else if entry.rank == .due {
                queues[queueIndex].due.append(entry)
            } else {
                kept.append(entry)
            }
        }

        queues[queueIndex].waiting.replaceSubrange(start..<end, with: kept)
        queues[queueIndex].screened += kept.count
        if kept.count < end - start { queues[queueIndex].announced = min(queues[queueIndex].announced, start) }
    }

    /// Marks all messages of a queue as not screened, after a change of the rules.
    ///
    /// - Parameters:
    ///   - entries: Messages that have left for a line. They return to their former positions.
    ///   - isRequired: Whether only screened messages start from now on.
    mutating func screenAgain(adding entries: [Entry], isRequired: Bool, lane queueIndex: Int) {
        guard queues[queueIndex].isScreened else { return }
        queues[queueIndex].access = isRequired ? .screened : .all
        queues[queueIndex].screened = 0

        var returning = entries
        if isRequired {
            returning += queues[queueIndex].due.filter { $0.rank != .turn }
            queues[queueIndex].due.removeAll { $0.rank != .turn }
        }
        guard !returning.isEmpty else { return }

        for index in returning.indices { returning[index].needs = nil }
        queues[queueIndex].waiting = Deque((queues[queueIndex].waiting + returning).sorted { $0.number < $1.number })
        queues[queueIndex].announced = 0
        queues[queueIndex].count += entries.count
        waitingCount += entries.count
    }
}
