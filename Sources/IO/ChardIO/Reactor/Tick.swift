/// The moments at which a process does its periodic work, one second apart.
///
/// Waking a thread costs more than most periodic jobs do, so they share their wake-ups.
package enum Tick {
    private static let length = Duration.seconds(1)
    /// The time of the first tick. It differs between processes, so that their requests do not reach a server together.
    private static let origin = ContinuousClock.now

    /// Sleeps until the last tick within `interval`, or for all of it if that is shorter than a tick.
    ///
    /// - Throws: `CancellationError`.
    package static func sleep(atMost interval: Duration) async throws {
        let origin = origin
        try await Task.sleep(until: origin + end(of: interval, from: ContinuousClock.now - origin))
    }

    /// When a sleep of at most `interval` ends. Both `now` and the result count from the origin.
    static func end(of interval: Duration, from now: Duration) -> Duration {
        interval < length ? now + interval : .seconds((now + interval).components.seconds)
    }
}
