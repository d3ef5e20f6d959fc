import ChardIO
import DequeModule

/// What one worker knows about a pause, a rate limit, a throttle's budget or a concurrency limit.
struct Resource {
    struct Waiter {
        let key: LineKey
        let share: Share
        let place: Int
    }

    /// By place. One is woken at a time, because a thousand customers may share the resource.
    var waiters: Deque<Waiter> = []
    /// The requests for a permit that are under way.
    var asking = 0
    /// Set after a refusal: when to ask again, and when the resource expects to have a permit.
    var refusal: (retryAt: MonotonicTime, expectedAt: MonotonicTime?)?
    /// When something was last given back, by `Scheduler.sequence`. A refusal of an earlier request is outdated.
    var givenBackAt = 0

    /// Of a concurrency limit: its size, the tokens of the slots that this worker has, and those that no task uses.
    var limit: Int?
    var tokens: Set<String> = []
    var spares: [(slot: Holds.Slot, lane: Int)] = []

    /// Whether a request may succeed.
    var isAvailable: Bool { !spares.isEmpty || refusal == nil && tokens.count + asking < limit ?? .max }

    var isUnused: Bool { waiters.isEmpty && asking == 0 && refusal == nil && tokens.isEmpty }

    mutating func add(_ waiter: Waiter) {
        let isLast = waiters.last.map { $0.place < waiter.place } ?? true
        let index = isLast ? nil : waiters.firstIndex { $0.place > waiter.place }
        waiters.insert(waiter, at: index ?? waiters.count)
    }
}
