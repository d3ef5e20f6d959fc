import ChardIO

/// Decides how long the consuming thread leaves its sockets alone after a batch.
///
/// Wake-ups cost more than short tasks do, so under load it pays to read, store and acknowledge more at once. A pause
/// must not delay a trickle of tasks, or let the prefetch window run dry.
struct ReadPacing {
    /// All times are in nanoseconds.
    private static let longestPause: Int64 = 1_000_000
    /// Batches that are further apart are a trickle.
    private static let stream: Int64 = 3_000_000
    /// This many deliveries in one period show that the queue has a backlog, which a pause does not delay.
    private static let backlog = 50
    private static let period: Int64 = 10_000_000

    private var lastBatch = MonotonicTime(nanoseconds: 0)
    private var periodStart = MonotonicTime(nanoseconds: 0)
    private var (deliveries, deliveriesBefore) = (0, 0)

    /// - Parameters:
    ///   - held: The unacknowledged deliveries of all queues.
    ///   - prefetch: The smallest prefetch of the queues.
    mutating func pause(afterBatchOf count: Int, held: Int, prefetch: Int, now: MonotonicTime) -> Int64 {
        let age = now.nanoseconds(since: periodStart)
        if age >= Self.period {
            (periodStart, deliveries, deliveriesBefore) = (now, 0, age < 2 * Self.period ? deliveries : 0)
        }
        deliveries += count
        defer { lastBatch = now }
        let isStream = now.nanoseconds(since: lastBatch) < Self.stream
        // With a full window, the broker is waiting for acknowledgements.
        if isStream, deliveriesBefore >= Self.backlog, held * 4 < prefetch * 3 {
            return min(Self.longestPause, Int64(prefetch) * 16_000)
        }
        return isStream && count > 1 ? min(Self.longestPause, Int64(prefetch) * 1000) : 0
    }
}
