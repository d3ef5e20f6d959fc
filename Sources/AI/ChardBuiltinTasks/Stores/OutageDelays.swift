/// Chooses how long tasks wait in the broker for an unavailable server.
struct OutageDelays {
    /// The minimum time between the returns of two delayed tasks. Each passes through its queue whenever it is due, and
    /// at most 200 a second leave the worker free for other tasks.
    private static let spacing = Duration.milliseconds(5)
    /// The longest delay that a backlog can cause.
    private static let maxDelay = Duration.seconds(300)

    /// When the worker will have had time for all tasks that it has delayed.
    private var busyUntil: ContinuousClock.Instant?

    /// Returns the next task's delay. It grows from 2 s to 30 s as the outage goes on, and is longer for a large
    /// backlog.
    ///
    /// - Parameters:
    ///   - minimum: The time for which the server has asked clients to wait.
    ///   - random: The jitter, from 0 to 1.
    mutating func next(
        outage: Duration,
        atLeast minimum: Duration? = nil,
        now: ContinuousClock.Instant,
        random: Double
    ) -> Duration {
        let ceiling = min(max(outage / 4, .seconds(4)), .seconds(30))
        let backoff = max(ceiling / 2, minimum ?? .zero) + ceiling * (random / 2)

        let busyTime = busyUntil.map { now.duration(to: $0) } ?? .zero
        let backlog = max(busyTime, .zero) + Self.spacing
        guard backlog < Self.maxDelay else { return max(backoff, Self.maxDelay * random) }

        busyUntil = now + backlog
        return max(backoff, backlog)
    }
}
