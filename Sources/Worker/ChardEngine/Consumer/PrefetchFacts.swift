/// Everything that decides how many messages a queue prefetches. A prefetch of 0 means no limit.
struct PrefetchFacts: Equatable {
    /// The prefetch in the queue's settings.
    var configured: Int
    var slots: Int
    /// Whether all tasks of the queue have leases.
    var isLeased = false
    /// How many async tasks may run in addition to the slots.
    var asyncPlaces = 0
    /// How many messages stay in the worker for long. They must not keep other messages out.
    var kept = 0
    /// The window that ``YieldPolicy`` has chosen, or 0 if it has chosen none.
    var narrowWindow = 0
    /// How many messages fairness must see beyond the running tasks, also through a narrow window.
    var readAhead = 0

    /// The queue's full prefetch. It is never less than the slots, or some of them would stay empty. Leased tasks need
    /// no more than that, because their messages are acknowledged when they start.
    var prefetch: UInt16 {
        if isLeased { return UInt16(clamping: slots) }
        guard configured != 0 else { return 0 }
        return UInt16(clamping: max(configured, slots) + Self.places(for: kept) + asyncPlaces)
    }

    /// The prefetch of the next consumer.
    var window: UInt16 {
        narrowWindow == 0 ? prefetch : UInt16(clamping: narrowWindow + Self.places(for: max(kept, readAhead)))
    }

    /// The extra prefetch for `kept` messages. It is rounded up to a power of two, because each change needs a new
    /// consumer.
    static func places(for kept: Int) -> Int {
        kept <= 0 ? 0 : 1 << (Int.bitWidth - (kept - 1).leadingZeroBitCount)
    }
}
