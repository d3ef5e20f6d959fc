import ChardIO

/// Keeps a line away from a holding queue that has gone to another line since the store listed it. The line would fetch
/// the other's first message, which is then parked again behind its later ones.
extension Scheduler {
    struct HoldingQueueID: Hashable {
        /// The index of the queue that the holding queue belongs to.
        var lane: Int
        var number: Int
    }

    /// The line that a holding queue has gone to last, as far as this worker knows.
    struct HoldingQueueOwner {
        var line: FlowLine
        /// When the store assigned it at this worker's request. Nil if the line was only found.
        var assignedAt: MonotonicTime?
    }

    /// Records that the store has assigned a holding queue to a line, which has parked nothing there yet.
    mutating func assigned(_ holdingQueue: Int, to key: LineKey) {
        let id = HoldingQueueID(lane: key.lane, number: holdingQueue)
        let previous = owners[id]
        guard previous?.line != key.line || previous?.assignedAt == nil else { return }
        owners[id] = HoldingQueueOwner(line: key.line, assignedAt: now)

        // If both lines do share the holding queue, the next poll finds the former one again.
        guard let previous, previous.line != key.line else { return }
        let former = LineKey(lane: key.lane, line: previous.line)
        guard lines[former]?.holdingQueue == holdingQueue else { return }
        var line = take(former)
        line.holdingQueue = nil
        settle(line)
    }

    /// Whether this worker has got a line's holding queue for another line, at `time` or later.
    func wasReassigned(_ holdingQueue: Int, from key: LineKey, since time: MonotonicTime) -> Bool {
        guard let owner = owners[HoldingQueueID(lane: key.lane, number: holdingQueue)] else { return false }
        guard owner.line != key.line, let assignedAt = owner.assignedAt else { return false }
        return assignedAt >= time
    }

    /// Records that the store lists a line with this holding queue.
    mutating func noteOwner(_ key: LineKey, of holdingQueue: Int) {
        let id = HoldingQueueID(lane: key.lane, number: holdingQueue)
        if owners[id]?.line != key.line { owners[id] = HoldingQueueOwner(line: key.line) }
    }
}
