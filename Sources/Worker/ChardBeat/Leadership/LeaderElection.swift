import Logging

/// Takes a lock whenever it can be had, and leads while it holds.
package struct LeaderElection: Sendable {
    /// What an attempt to lead came to, for those who ask how the process fares.
    package enum Standing: Sendable, Hashable {
        /// With the fencing number of its lease.
        case leading(Int)
        /// Somebody else leads.
        case waiting
        /// Why the lock can't be asked for.
        case failing(String)
    }

    let lock: any LeaderLock
    let ttl: Duration
    let logger: Logger
    /// What the processes are called in the log, e.g. `beat`.
    let name: String
    /// What the leader does, e.g. `sends`.
    let deed: String
    private let clock: any EngineClock
    private let troubles: FailureTracker

    package init(
        lock: any LeaderLock,
        ttl: Duration,
        logger: Logger,
        name: String,
        deed: String,
        clock: any EngineClock
    ) {
        self.clock = clock
        self.lock = lock
        self.ttl = ttl
        self.logger = logger
        self.name = name
        self.deed = deed
        troubles = FailureTracker(logger: logger)
    }

    /// Goes on until the task is cancelled.
    ///
    /// - Parameters:
    ///   - note: Told of every attempt.
    ///   - isFit: Whether the process could do what a leader does; if not, it leaves the lock to others.
    ///   - lead: Called with each lease; to return when that is lost, the process is not fit any more, or the task is
    ///     cancelled.
    package func run(
        note: (Standing) -> Void,
        isFit: () -> Bool = { true },
        lead: (LeaseKeeper) async -> Void
    ) async {
        var isWaiting = false
        while !Task.isCancelled {
            troubles.review()
            var pause = Duration.seconds(1)
            guard isFit() else {
                note(.waiting)
                try? await clock.sleep(for: pause)
                continue
            }
            do {
                switch try await lock.acquire() {
                case .held(let lease):
                    isWaiting = false
                    pause = .zero
                    note(.leading(lease.fence))
                    logger.info("\(name): Leading, with fencing token \(lease.fence)")
                    await hold(lease, lead)
                case .taken(let retryAfter):
                    note(.waiting)
                    if !isWaiting { logger.info("\(name): Another \(name) \(deed); waiting for its lock") }
                    isWaiting = true
                    pause = min(pause, retryAfter)
                }
            } catch {
                note(.failing("cannot acquire the leader lock: \(error)"))
                if !Task.isCancelled { troubles.note("\(name): Cannot acquire the leader lock", error) }
            }
            if pause > .zero { try? await clock.sleep(for: pause) }
        }
    }

    private func hold(_ lease: LeaderLease, _ lead: (LeaseKeeper) async -> Void) async {
        let keeper = LeaseKeeper(lease, lock: lock, troubles: troubles)
        let renewal = clock.spawn { await keeper.run(every: ttl / 3, on: clock) }
        await lead(keeper)
        let isGivenUp = keeper.isHeld
        renewal.cancel()
        await renewal.value
        // Not cancelled with us: the others should not have to wait for the end of the lease.
        if keeper.isHeld { await clock.spawn { await lock.release(keeper.lease) }.value }
        guard !Task.isCancelled else { return }
        let event = isGivenUp ? "Released the leader lock so that another instance can lead" : "Lost the leader lock"
        logger.warning("\(name): \(event); on standby until the lock is acquired again")
    }
}
