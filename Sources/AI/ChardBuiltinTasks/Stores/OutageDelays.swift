/// Chooses how long tasks wait in the broker for an unavailable server.
struct OutageDelays {
    /// Waiting tasks pass their queue each time they are due. At most 200 a second leave the worker free for the others.
    private static let spacing = Duration.milliseconds(5)
    private static let longest = Duration.seconds(300)

    /// When the worker will have had time for all tasks that it has delayed.
    private var busyUntil: ContinuousClock.Instant?

    /// From 2 s to 30 s as the outage goes on, and longer for a large backlog.
    ///
    /// - Parameter random: From 0 to 1.
    mutating func next(outage: Duration, now: ContinuousClock.Instant, random: Double) -> Duration {
        let usual = min(max(outage / 4, .seconds(4)), .seconds(30)) * (0.5 + random / 2)
        let backlog = max(busyUntil.map { now.duration(to: $0) } ?? .zero, .zero) + Self.spacing
        guard backlog < Self.longest else { return max(usual, Self.longest * random) }
        busyUntil = now + backlog
        return max(usual, backlog)
    }
}
