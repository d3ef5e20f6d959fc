import ChardIO

/// Decides when a worker listens to the other workers' heartbeats.
///
/// If every worker received every heartbeat, the broker's deliveries would grow with the square of the fleet. In a
/// large fleet, a worker therefore listens for only part of the time, and receives as many heartbeats on average as in
/// a small one.
struct HeartbeatSampling {
    /// A worker listens all the time to this many neighbours or fewer.
    static let smallFleet = 10
    /// How long a worker listens at a time. It is long enough to notice two missed heartbeats at the default interval.
    static let window = Duration.seconds(5)

    private(set) var isListening = true
    /// When the current window or pause ends.
    private(set) var end: MonotonicTime

    init(at now: MonotonicTime) { end = now.advanced(by: Self.window) }

    /// Starts the next window or pause.
    ///
    /// - Parameter jitter: Scales a pause, so that workers that started together do not listen together.
    mutating func advance(at now: MonotonicTime, neighbours: Int, jitter: Double = .random(in: 0.5...1.5)) {
        isListening = !isListening || neighbours <= Self.smallFleet
        let windows = isListening ? 1 : (Double(neighbours) / Double(Self.smallFleet) - 1) * jitter
        end = now.advanced(by: Self.window * windows)
    }
}
