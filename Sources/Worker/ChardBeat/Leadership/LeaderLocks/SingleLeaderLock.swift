/// No lock at all, for the only process there is (`--no-lock`).
package struct SingleLeaderLock: LeaderLock {
    package init() {}

    package var now: ContinuousClock.Instant { .now }

    package func acquire() -> LeaderLockAttempt {
        .held(LeaderLease(token: "single", fence: 1, validUntil: now + .seconds(10 * 365 * 86_400)))
    }

    package func renew(_ lease: LeaderLease) -> LeaderLease? { lease }

    package func release(_ lease: LeaderLease) {}

    package func holder() -> String? { nil }
}
