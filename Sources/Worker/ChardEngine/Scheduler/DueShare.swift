/// Due tasks go first, but while others wait they get at most three quarters of a lane's run time. It is pure.
///
/// It counts time, not starts, because a thousand quick reminders must not alternate with hour-long tasks.
struct DueShare {
    /// For this many nanoseconds of run time, due tasks have all slots.
    private static let grace: Int64 = 5_000_000_000

    /// Positive when the others are owed time.
    private var debt = -Self.grace
    /// The other tasks that have gone first, and have not been charged yet.
    private var othersRunning = 0

    /// Whether another task goes before the due ones now.
    mutating func letsOtherPass(slots: Int) -> Bool {
        guard debt > 0, othersRunning < max(1, slots / 4) else { return false }
        othersRunning += 1
        return true
    }

    /// For a task that started while both kinds were waiting.
    mutating func charge(_ time: Int64, isDue: Bool) {
        debt += isDue ? time : -3 * time
        if !isDue { othersRunning -= 1 }
    }

    /// No due task was waiting.
    mutating func reset() { debt = -Self.grace }
}
