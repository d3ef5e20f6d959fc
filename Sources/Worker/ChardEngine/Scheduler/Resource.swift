import ChardIO
import DequeModule

/// What one worker knows about a pause, a rate limit, a throttle's budget or a concurrency limit.
struct Resource {
    /// A line that waits for the resource.
    struct Waiter {
        let key: LineKey
        let share: Share
        /// The line's position among the waiters. The lower one goes first.
        let place: Int
    }

    /// The waiting lines, ordered by position. One is woken at a time, because a thousand customers may share the
    /// resource.
    var waiters: Deque<Waiter> = []
    /// How many requests for a permit are under way.
    var asking = 0
    /// When to ask again after a denial, and when the resource expects to have a permit. Nil if no denial is in effect.
    var refusal: (retryAt: MonotonicTime, expectedAt: MonotonicTime?)?
    /// When a permit was last returned, as a `Scheduler.sequence` number. The denial of an earlier request is outdated.
    var givenBackAt = 0

    /// The size of a concurrency limit. Nil for other resources.
    var limit: Int?
    /// The tokens of the concurrency slots that this worker has.
    var tokens: Set<String> = []
    /// The concurrency slots that this worker has, and that no task uses.
    var spares: [(slot: Holds.Slot, lane: Int)] = []

    /// Whether a request may succeed.
    var isAvailable: Bool { !spares.isEmpty || (refusal == nil && tokens.count + asking < limit ?? .max) }

    var isUnused: Bool { waiters.isEmpty && asking == 0 && refusal == nil && tokens.isEmpty }

    mutating func add(_ waiter: Waiter) {
        let isLast = waiters.last.map { $0.place < waiter.place } ?? true
        let index = isLast ? nil : waiters.firstIndex { $0.place > waiter.place }
        waiters.insert(waiter, at: index ?? waiters.count)
    }
}
