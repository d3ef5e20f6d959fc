import Synchronization

/// The number of runs by outcome, since the worker started.
package final class WorkerTotals: Sendable {
    package let succeeded = Atomic<Int>(0)
    package let failed = Atomic<Int>(0)
    package let retried = Atomic<Int>(0)
    package let rejected = Atomic<Int>(0)
    package let ignored = Atomic<Int>(0)
    package let revoked = Atomic<Int>(0)
    /// Runs that were stopped because the worker ended.
    package let interrupted = Atomic<Int>(0)
    /// Messages that were rejected without running.
    package let turnedAway = Atomic<Int>(0)
    /// Deliveries of tasks that had succeeded before.
    package let duplicates = Atomic<Int>(0)

    func count(_ outcome: Outcome) {
        switch outcome {
        case .succeeded: succeeded.add(1, ordering: .relaxed)
        case .failed: failed.add(1, ordering: .relaxed)
        case .retry: retried.add(1, ordering: .relaxed)
        case .rejected, .crashed: rejected.add(1, ordering: .relaxed)
        case .ignored, .replaced: ignored.add(1, ordering: .relaxed)
        case .revoked: revoked.add(1, ordering: .relaxed)
        case .cancelled, .interrupted: interrupted.add(1, ordering: .relaxed)
        case .notStarted: break
        }
    }

    /// How many runs have ended by themselves, with any outcome.
    package var finished: Int {
        succeeded.load(ordering: .relaxed)
            + failed.load(ordering: .relaxed)
            + retried.load(ordering: .relaxed)
            + rejected.load(ordering: .relaxed)
            + ignored.load(ordering: .relaxed)
    }
}
