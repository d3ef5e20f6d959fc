/// Limits due tasks to three quarters of a queue's run time while other tasks wait. Within that limit, they go first.
///
/// It counts time, not starts, because a thousand quick reminders must not alternate with hour-long tasks.
struct DueShare {
    /// For this many nanoseconds of run time, due tasks have all slots.
    private static let grace: Int64 = 5_000_000_000
    /// How much run time due tasks get for each unit that the others get.
    private static let dueToOtherRatio: Int64 = 3

    /// The weighted run time of due tasks minus that of the others, in nanoseconds. When it is positive, the others are
    /// owed time.
    private var debt = -Self.grace
    /// How many other tasks have gone first, and have not been charged yet.
    private var othersRunning = 0

    /// Whether another task goes before the due ones now. If so, the caller must charge it when it ends.
    mutating func letsOtherPass(slots: Int) -> Bool {
        guard debt > 0, othersRunning < max(1, slots / 4) else { return false }
        othersRunning += 1
        return true
    }

    /// Charges the run time of a task that started while both kinds were waiting.
    mutating func charge(_ time: Int64, isDue: Bool) {
        debt += isDue ? time : -Self.dueToOtherRatio * time
        if !isDue { othersRunning -= 1 }
    }

    /// Restores the grace period, because no due task is waiting.
    mutating func reset() { debt = -Self.grace }
}
