import Synchronization

/// Renews a lease at a third of its time, and knows at every moment whether it still holds.
package final class LeaseKeeper: Sendable {
    private let lock: any LeaderLock
    private let troubles: FailureTracker
    private let state: Mutex<(lease: LeaderLease, isLost: Bool)>

    init(_ lease: LeaderLease, lock: any LeaderLock, troubles: FailureTracker) {
        self.lock = lock
        self.troubles = troubles
        state = Mutex((lease, false))
    }

    package var lease: LeaderLease { state.withLock { $0.lease } }

    /// A process that was stopped finds its lease run out when it wakes, before it has asked anybody.
    package var isHeld: Bool { state.withLock { !$0.isLost && lock.now < $0.lease.validUntil } }

    func checkHeld() throws(BeatError) {
        guard isHeld else { throw .fenced }
    }

    func lose() { state.withLock { $0.isLost = true } }

    /// Renews until the lease is lost or the task is cancelled.
    func run(every interval: Duration, on clock: any EngineClock) async {
        var pause = interval
        while isHeld, (try? await clock.sleep(for: pause)) != nil {
            do {
                guard let renewed = try await lock.renew(lease) else { return lose() }
                state.withLock { $0.lease = renewed }
                pause = interval
                troubles.review()
            } catch {
                if Task.isCancelled { return }
                troubles.note("Cannot renew the leader lock", error)
                pause = min(interval, .milliseconds(250))
            }
        }
    }
}
