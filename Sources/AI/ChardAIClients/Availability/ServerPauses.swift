/// The calls that a running server should not get for now, by their scope: a model or a collection.
///
/// A server can respond to probes while it rejects calls, so only a successful call ends such an outage.
struct ServerPauses {
    struct Pause {
        /// The reason of the first rejection.
        let reason: String
        let start: ContinuousClock.Instant
        /// When calls may try again.
        var end: ContinuousClock.Instant
    }

    /// The length of a pause if the server does not ask for a longer one, and the most that it can ask for.
    private static let lengths = Duration.seconds(1)...Duration.seconds(3600)
    /// How long an outage lasts after its pause if no call tries again. A waiting task returns sooner.
    private static let memory = Duration.seconds(45)

    private(set) var byScope: [String: Pause] = [:]

    /// Starts or extends a pause, and returns it.
    @discardableResult
    mutating func pause(_ scope: String, reason: String, for length: Duration?, now: ContinuousClock.Instant) -> Pause {
        let end = now + min(max(length ?? .zero, Self.lengths.lowerBound), Self.lengths.upperBound)
        var pause = byScope[scope] ?? Pause(reason: reason, start: now, end: end)
        pause.end = max(pause.end, end)
        byScope[scope] = pause
        return pause
    }

    /// Returns the pause that holds back the scope's calls, if there is one.
    func current(_ scope: String, now: ContinuousClock.Instant) -> Pause? {
        byScope[scope].flatMap { now < $0.end ? $0 : nil }
    }

    /// Records a call that was served. One that ends during a pause began before it, and proves nothing.
    mutating func served(_ scope: String, now: ContinuousClock.Instant) {
        if current(scope, now: now) == nil { byScope[scope] = nil }
    }

    mutating func forgetOld(now: ContinuousClock.Instant) {
        byScope = byScope.filter { now < $0.value.end + Self.memory }
    }
}
