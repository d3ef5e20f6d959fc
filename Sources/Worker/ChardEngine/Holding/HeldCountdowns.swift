/// Counts one queue's unacknowledged messages that wait in memory for their ETA, so that they keep no others out.
///
/// A consumer's prefetch count cannot be raised, but a new consumer starts with an empty window. The window thus keeps
/// its size however many countdowns are held, and the worker takes no more of a backlog than it otherwise would.
struct HeldCountdowns {
    /// Identifies the window in which a countdown was counted.
    typealias Window = Int

    /// All held countdowns. A limit that several queues share counts those of earlier consumers too.
    private(set) var count = 0
    /// The held countdowns that may have come through the current consumer.
    private var countInWindow = 0
    private var window: Window = 0

    mutating func add() -> Window {
        count += 1
        countInWindow += 1
        return window
    }

    mutating func remove(from window: Window) {
        count -= 1
        if window == self.window { countInWindow -= 1 }
    }

    /// Whether countdowns have more than half of the places that the slots do not need. A prefetch of 0 has no limit.
    func crowds(prefetch: Int, slots: Int) -> Bool { prefetch > 0 && countInWindow > max(0, prefetch - slots) / 2 }

    /// Records that the queue gets a new consumer.
    mutating func startWindow() {
        window += 1
        countInWindow = 0
    }
}
