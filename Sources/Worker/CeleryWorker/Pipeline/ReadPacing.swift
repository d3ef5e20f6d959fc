import ChardIO

/// Decides how long the consuming thread leaves its sockets alone after a batch.
///
/// Wake-ups cost more than short tasks do, so under load it pays to read, store and acknowledge more at once. A pause
/// must not delay a trickle of tasks, or let the prefetch window run dry.
struct ReadPacing {
    // All times are in nanoseconds.
    private static let maxPause: Int64 = 1_000_000
    /// Batches that are further apart than this are a trickle, and not a stream.
    private static let maxStreamGap: Int64 = 3_000_000
    /// This many deliveries in one period show that the queue has a backlog, which a pause does not delay.
    private static let backlog = 50
    private static let period: Int64 = 10_000_000
    /// The pause for each message of the prefetch, with a backlog and without one.
    private static let backlogPausePerMessage: Int64 = 16_000
    private static let streamPausePerMessage: Int64 = 1000

    private var lastBatch = MonotonicTime(nanoseconds: 0)
    private var periodStart = MonotonicTime(nanoseconds: 0)
    private var deliveries = 0
    private var deliveriesInPreviousPeriod = 0

    /// Records a batch, and returns the pause after it in nanoseconds.
    ///
    /// - Parameters:
    ///   - held: The unacknowledged deliveries of all queues.
    ///   - prefetch: The smallest prefetch of the queues.
    mutating func pause(afterBatchOf count: Int, held: Int, prefetch: Int, now: MonotonicTime) -> Int64 {
        let age = now.nanoseconds(since: periodStart)
        if age >= Self.period {
            periodStart = now
            deliveriesInPreviousPeriod = age < 2 * Self.period ? deliveries : 0
            deliveries = 0
        }
        deliveries += count
        defer { lastBatch = now }

        guard now.nanoseconds(since: lastBatch) < Self.maxStreamGap else { return 0 }
        // With a window that is three quarters full, the broker will soon wait for acknowledgements.
        if deliveriesInPreviousPeriod >= Self.backlog, held * 4 < prefetch * 3 {
            return min(Self.maxPause, Int64(prefetch) * Self.backlogPausePerMessage)
        }
        return count > 1 ? min(Self.maxPause, Int64(prefetch) * Self.streamPausePerMessage) : 0
    }
}
