/// Counts one queue's unacknowledged messages that wait in memory, so that they keep no others out.
///
/// A consumer's prefetch count cannot be raised, but a new consumer starts with an empty window. The window thus keeps
/// its size however many messages are held, and the worker takes no more of a backlog than it otherwise would.
struct HeldCount {
    /// All held messages. A limit that several queues share counts those of earlier consumers too.
    private(set) var count = 0
    /// The held messages that may have come through the current consumer. The oldest are assumed to leave first,
    /// because too high a number only costs a consumer, while too low a number would leave the window full.
    private var countInWindow = 0

    mutating func change(by change: Int) {
        count += change
        countInWindow = min(count, countInWindow + max(0, change))
    }

    /// Whether the messages have more than half of the places that the slots do not need. A prefetch of 0 has no limit.
    func crowds(prefetch: Int, slots: Int) -> Bool { prefetch > 0 && countInWindow > max(0, prefetch - slots) / 2 }

    /// Records that the queue gets a new consumer.
    mutating func startWindow() { countInWindow = 0 }

    static func + (left: HeldCount, right: HeldCount) -> HeldCount {
        var sum = left
        sum.count += right.count
        sum.countInWindow += right.countInWindow
        return sum
    }
}
