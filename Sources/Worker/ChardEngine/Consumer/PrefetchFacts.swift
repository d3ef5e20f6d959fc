/// Everything that decides how many messages a queue prefetches. A prefetch of 0 means no limit.
struct PrefetchFacts: Equatable {
    /// The queue's setting.
    var configured: Int
    var slots: Int
    /// Whether all tasks of the queue have leases.
    var isLeased = false
    /// The places of async tasks, which run beside the slots.
    var asyncPlaces = 0
    /// Messages that stay in the worker for long, and must not keep others out.
    var kept = 0
    /// The window that ``YieldPolicy`` has chosen; 0 for none.
    var narrowWindow = 0

    /// Never less than the slots, or some of them would stay empty. Leased tasks need no more either, because their
    /// messages are acknowledged when they start.
    var prefetch: UInt16 {
        if isLeased { return UInt16(clamping: slots) }
        guard configured != 0 else { return 0 }
        return UInt16(clamping: max(configured, slots) + Self.places(for: kept) + asyncPlaces)
    }

    /// The prefetch of the next consumer.
    var window: UInt16 {
        narrowWindow == 0 ? prefetch : UInt16(clamping: narrowWindow + Self.places(for: kept))
    }

    /// Rounds up to a power of two, because each change needs a new consumer.
    static func places(for kept: Int) -> Int {
        kept <= 0 ? 0 : 1 << (Int.bitWidth - (kept - 1).leadingZeroBitCount)
    }
}
