import ChardTestClock
import Logging
import Synchronization
import Testing

@testable import ChardBeat

/// A lock that can always be had, for a process that gives it up at once.
private final class FreeLock: LeaderLock {
    let acquired = Atomic<Int>(0)
    let released = Atomic<Int>(0)
    let isFit = Atomic<Bool>(true)

    var now: ContinuousClock.Instant { .now }

    func acquire() async throws -> LeaderLockAttempt {
        let fence = acquired.add(1, ordering: .relaxed).newValue
        return .held(LeaderLease(token: "t", fence: fence, validUntil: .now + .seconds(60)))
    }

    func renew(_ lease: LeaderLease) async throws -> LeaderLease? { lease }
    func release(_ lease: LeaderLease) async { released.add(1, ordering: .relaxed) }
    func holder() async throws -> String? { nil }
}

@Suite("Who asks for a leader's lock", .timeLimit(.minutes(5)))
struct LeaderElectionTests {
    @Test func whoIsNotFitLeavesItToOthers() async throws {
        let (lock, clock) = (FreeLock(), VirtualClock())
        let election = LeaderElection(
            lock: lock,
            ttl: .seconds(60),
            logger: Logger(label: "test"),
            name: "n",
            deed: "leads",
            clock: clock
        )
        let running = clock.spawn {
            await election.run { _ in
            } isFit: {
                lock.isFit.load(ordering: .relaxed)
            } lead: { _ in
                lock.isFit.store(false, ordering: .relaxed)
            }
        }
        try await clock.advance(by: .milliseconds(1500))
        #expect(lock.acquired.load(ordering: .relaxed) == 1)
        #expect(lock.released.load(ordering: .relaxed) == 1)
        lock.isFit.store(true, ordering: .relaxed)
        #expect(try await clock.around(.seconds(2)) { lock.acquired.load(ordering: .relaxed) } == [1, 2])
        running.cancel()
    }
}
