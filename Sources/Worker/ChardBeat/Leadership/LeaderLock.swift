/// Decides which of several processes leads: at most one holds the lock at any moment.
///
/// What the leader writes to must not trust it blindly. Each lease has a fencing number, larger than that of all leases
/// before it, and a store such as ``BeatStore`` refuses the holder of an older one, however long it had been asleep.
package protocol LeaderLock: Sendable {
    /// The time on the clock of its leases. That clock must go on while the machine is suspended, as the lock's own does.
    var now: ContinuousClock.Instant { get }

    /// Tries to take the lock, without waiting for it.
    func acquire() async throws -> LeaderLockAttempt

    /// Holds on to the lock; nil when it has been lost.
    func renew(_ lease: LeaderLease) async throws -> LeaderLease?

    /// Lets go, so that another need not wait for the end of the lease.
    func release(_ lease: LeaderLease) async

    /// Who holds it, for those who look: host and process.
    func holder() async throws -> String?
}

/// What an attempt to take the lock came to.
package enum LeaderLockAttempt: Sendable {
    case held(LeaderLease)
    /// Somebody else has it; worth trying again after that time, or when told to.
    case taken(retryAfter: Duration)
}

/// The right to lead, for a while.
package struct LeaderLease: Sendable, Hashable {
    /// Who holds it; unique to this process.
    package var token: String
    /// Grows from lease to lease.
    package var fence: Int
    /// Nobody else has the lock before this time. Counted from before the request, so it errs on the safe side.
    package var validUntil: ContinuousClock.Instant

    package init(token: String, fence: Int, validUntil: ContinuousClock.Instant) {
        self.token = token
        self.fence = fence
        self.validUntil = validUntil
    }
}
