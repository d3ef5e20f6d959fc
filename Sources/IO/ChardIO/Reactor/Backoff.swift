/// Pauses that double from `shortest` to `longest`.
///
/// `next()` shortens each by a random part of up to one half. `pause` and `grow()` are exact.
package struct Backoff: Sendable {
    package var shortest: Duration = .milliseconds(50)
    package var longest: Duration = .seconds(5)
    private var failures = 0

    package init() {}

    package init(from shortest: Duration, to longest: Duration) {
        self.shortest = shortest
        self.longest = longest
    }

    /// The current pause, without jitter.
    package var pause: Duration {
        let ceiling = max(1, longest.nanoseconds)
        let floor = min(max(1, shortest.nanoseconds), ceiling)
        let (grown, overflow) = floor.multipliedReportingOverflow(by: 1 << Int64(min(failures, 30)))
        return .nanoseconds(overflow ? ceiling : min(grown, ceiling))
    }

    /// Doubles the pause, up to `longest`.
    package mutating func grow() { failures += 1 }

    /// The next pause, in nanoseconds.
    package mutating func next() -> Int64 {
        defer { grow() }
        return jittered(pause.nanoseconds)
    }

    /// The longest pause, for what will not mend itself soon.
    package func nextLongest() -> Int64 { jittered(max(1, longest.nanoseconds)) }

    package mutating func reset() { failures = 0 }

    private func jittered(_ pause: Int64) -> Int64 { pause - Int64.random(in: 0...(pause / 2)) }
}
