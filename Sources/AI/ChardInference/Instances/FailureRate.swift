/// Counts the recent calls for one model on one instance, and decides when too many have failed.
struct FailureRate {
    private struct Bucket {
        let start: ContinuousClock.Instant
        var calls = 0
        var failures = 0
    }

    /// The window moves in this many steps.
    private static let bucketCount = 12

    private var buckets: [Bucket] = []
    /// Whether too many calls have failed, and none has succeeded since.
    private var isExceeded = false

    /// Counts a call, and returns whether calls should pause. After a pause, one failure is enough.
    mutating func record(isFailure: Bool, now: ContinuousClock.Instant, _ settings: BreakerSettings) -> Bool {
        if isExceeded {
            guard !isFailure else { return true }
            self = FailureRate()
        }

        buckets.removeAll { $0.start + settings.window <= now }
        let hasCurrentBucket = buckets.last.map { now < $0.start + settings.window / Self.bucketCount } ?? false
        if !hasCurrentBucket { buckets.append(Bucket(start: now)) }
        buckets[buckets.count - 1].calls += 1
        guard isFailure else { return false }
        buckets[buckets.count - 1].failures += 1

        let calls = buckets.reduce(0) { $0 + $1.calls }
        let failures = buckets.reduce(0) { $0 + $1.failures }
        isExceeded = calls >= settings.minimumCalls && Double(failures) >= settings.errorRate * Double(calls)
        return isExceeded
    }
}
