import CeleryProtocol

/// A message that waits in memory until a time. Messages with the same time keep their order.
struct DelayedMessage: Comparable, Sendable {
    /// Its `rank` says how it competes for a slot afterwards.
    var entry: PriorityDispatch.Entry
    var time: Timestamp
    /// Whether it then goes to the turn queue, instead of starting in this worker.
    var goesToTurnQueue = false
    /// Whether `DelayedTaskListing` has it too.
    var isListed = false
    /// Whether it is among the ``UnmovedMessages``, which do not count against the prefetch.
    var isUnmoved = false
    /// The `Scheduler.sequence` number at which it began to wait.
    var number = 0

    static func < (a: Self, b: Self) -> Bool { (a.time, a.number) < (b.time, b.number) }
    static func == (a: Self, b: Self) -> Bool { a.number == b.number }
}

extension DelayedMessage {
    /// A countdown or a retry, which then goes before the queued messages.
    init(_ entry: PriorityDispatch.Entry, dueAt eta: Timestamp) {
        let isFromDelayQueue = entry.batch.deliveries[entry.index].origin == .delayQueue
        self.init(entry: entry, time: eta, goesToTurnQueue: isFromDelayQueue, isListed: isFromDelayQueue)
        self.entry.rank = .due
        self.entry.eta = eta
    }
}
