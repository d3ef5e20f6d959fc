/// Which queues have come since the first look at the broker: all that they hold came after it.
struct QueueMemory: Sendable {
    /// When each was first seen, in seconds since 1970; 0 for those of the first look, nil before it.
    private var arrivals: [String: Double]?

    /// - Returns: Those that came within `window` seconds.
    mutating func update(_ names: [String], now: Double, window: Double) -> Set<String> {
        var current: [String: Double] = [:]
        for name in names { current[name] = arrivals.map { $0[name] ?? now } ?? 0 }
        arrivals = current
        return Set(current.filter { now - $0.value <= window }.keys)
    }
}
