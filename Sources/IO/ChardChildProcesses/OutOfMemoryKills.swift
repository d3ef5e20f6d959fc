import ChardIO

/// Matches the kernel's count of out-of-memory kills with processes that died of SIGKILL.
///
/// The kernel counts a kill before it sends the signal, but does not report which process it chose. So each counted
/// kill explains one death, and only for a short time, because the victim may have been a process that Chard does not
/// watch.
package struct OutOfMemoryKills: Sendable {
    /// How often ``update(count:at:)`` must be called.
    package static let interval = Duration.seconds(2)
    /// How long a counted kill can explain a death. A large process takes seconds to exit.
    private static let lifetime = Duration.seconds(5)

    /// The kernel's count at the last update, or nil if it is not available.
    private var count: Int?
    /// The recent kills that have not been matched with a death yet.
    private var unmatchedKills = 0
    private var expiry = MonotonicTime(nanoseconds: 0)

    package init(count: Int?) { self.count = count }

    /// Records the kernel's current count.
    package mutating func update(count new: Int?, at now: MonotonicTime) {
        if now > expiry { unmatchedKills = 0 }
        if let new, let count, new > count {
            unmatchedKills += new - count
            expiry = now.advanced(by: Self.lifetime)
        }
        count = new
    }

    /// Returns whether a recent kill explains a death by SIGKILL. That kill then explains no other death.
    package mutating func claim(count new: Int?, at now: MonotonicTime) -> Bool {
        update(count: new, at: now)
        guard unmatchedKills > 0 else { return false }
        unmatchedKills -= 1
        return true
    }
}
