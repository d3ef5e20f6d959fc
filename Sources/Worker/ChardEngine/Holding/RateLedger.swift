/// The starts of one rate-limited task: a token bucket of capacity 1, as Celery's (`kombu/utils/limits.py`), kept as
/// times instead of tokens (GCRA). All times are nanoseconds of one clock.
struct RateLedger: Sendable {
    let interval: Int64
    /// When the next token is there.
    private var next: Int64 = .min
    /// When it may be used, while the ledger makes up for missed starts.
    private var spaced: Int64 = .min

    /// A start that is due within this time is not delayed.
    private static let close: Int64 = 300_000
    /// By how much a busy machine may wake a thread too late.
    private static let wakeUp: Int64 = 20_000_000
    /// Older delays are not made up for.
    private static let longestDelay: Int64 = 1_000_000_000

    init(interval: Int64) { self.interval = max(1, interval) }

    /// Takes a token, or returns the time until there is one.
    ///
    /// - Parameter since: Since when a task has been waiting. Starts that it has missed catch up, at most at double the rate.
    mutating func take(now: Int64, waitingSince since: Int64? = nil) -> Int64? {
        let ready = max(next, spaced)
        guard ready <= now + Self.close else { return ready - now }
        next = Self.sum(max(next, min(since ?? now, now), now - Self.longestDelay), interval)
        // A thread that wakes up late starts at once what it would have started meanwhile, or a high rate never caught up.
        spaced = Self.sum(max(spaced, now - max(0, Self.wakeUp - interval / 2)), interval / 2)
        return nil
    }

    /// The task of the last token did not start.
    mutating func refund() {
        guard next != .min else { return }
        (next, spaced) = (next - interval, spaced - interval / 2)
    }

    private static func sum(_ time: Int64, _ distance: Int64) -> Int64 {
        let (sum, overflow) = time.addingReportingOverflow(distance)
        return overflow ? .max : sum
    }
}
