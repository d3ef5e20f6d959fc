import CeleryProtocol
import ChardMemory
import ChardTestClock
import Logging
import Synchronization
import Testing

@testable import ChardBeat
@testable import ChardClient

/// The real scheduler on a virtual clock, with a broker in memory.
struct BeatTimingTests {
    private let clock = VirtualClock()
    private let store = MemoryBeatStore()
    private let servers: MemoryServers
    private let key = ExpiringLock.Key()

    init() { servers = MemoryServers(clock: clock) }

    /// When each message was published, in milliseconds since the start.
    private var sent: [Int] { servers.broker { $0.ready.map { Int($0.due - VirtualClock.start) / 1000 } } }

    private func beat(_ entry: String, lock: ExpiringLock? = nil) throws -> Beat {
        let celery = Celery(
            configuration: try WorkerConfiguration.parse("beat: {lock_ttl: 9s, entries: {e: {task: t, \(entry)}}}"),
            logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() },
            stores: MemoryLink(to: servers).stores()
        )
        return Beat(celery, lock: lock ?? ExpiringLock(key, clock), store: store)
    }

    private func start(_ entry: String, lock: ExpiringLock? = nil) throws -> Beat {
        let beat = try beat(entry, lock: lock)
        clock.spawn { await beat.run() }
        return beat
    }

    @Test func anIntervalIsSentAtItsTimesWithoutDrift() async throws {
        let beat = try start("schedule: 7s")
        defer { beat.stop() }
        #expect(try await clock.around(.seconds(7)) { sent } == [[], [7000]])
        try await clock.advance(by: .seconds(63))
        #expect(sent == (1...10).map { $0 * 7000 })
    }

    @Test func aCrontabIsSentAtTheStartOfItsMinute() async throws {
        try await clock.advance(by: .milliseconds(12_345))
        let beat = try start("schedule: {crontab: '*/2 * * * *'}")
        defer { beat.stop() }
        #expect(try await clock.around(.seconds(240)) { sent } == [[120_000], [120_000, 240_000]])
    }

    /// Runs are due at 60, 120 and 180 s. With `skip`, a run may be twice the lock's TTL late.
    @Test(arguments: [
        ("once", 200_000, 1), ("all", 200_000, 3), ("all, catch_up_limit: 2", 200_000, 2), ("skip", 198_000, 1),
        ("skip", 198_001, 0),
    ])
    func missedRunsAreCaughtUpAtOnce(policy: String, restart: Int, count: Int) async throws {
        let entry = "schedule: 60s, catch_up: \(policy)"
        let first = try start(entry)
        try await clock.advance(by: .seconds(1))
        first.stop()
        try await clock.advance(by: .milliseconds(restart - 1000))
        let second = try start(entry)
        defer { second.stop() }
        let missed = Array(repeating: restart, count: count)
        #expect(try await clock.around(.seconds(240)) { sent } == [missed, missed + [240_000]])
    }

    /// The leader renews at 3 and 6 s, so its lease ends at 15 s.
    @Test func aLeaderThatIsCutOffStopsAndIsReplacedWhenItsLeaseEnds() async throws {
        let lock = ExpiringLock(key, clock)
        let leader = try start("schedule: 1s", lock: lock)
        try await clock.advance(by: .milliseconds(400))
        let standby = try start("schedule: 1s")
        defer { for beat in [leader, standby] { beat.stop() } }
        try await clock.advance(by: .seconds(7))
        lock.isCutOff.store(true, ordering: .relaxed)
        let leading = try await clock.around(.seconds(15)) {
            [leader, standby].map { $0.condition.withLock { $0.fence } }
        }
        #expect(leading == [[1, nil], [nil, 2]])
        try await clock.advance(by: .seconds(5))
        #expect(leader.sentRuns.load(ordering: .relaxed) == 14)
        #expect(sent == (1...20).map { $0 * 1000 })
    }

    @Test func aLeaderThatShutsDownIsReplacedWithinASecond() async throws {
        let leader = try start("schedule: 1h")
        try await clock.advance(by: .milliseconds(400))
        let standby = try start("schedule: 1h")
        defer { standby.stop() }
        try await clock.advance(by: .milliseconds(1))
        leader.stop()
        #expect(try await clock.around(.milliseconds(1400)) { standby.condition.withLock { $0.fence } } == [nil, 2])
    }

    /// The first run lasts from 10 to 24.5 s, and the second one never ends.
    @Test(arguments: [
        ("allow", [10_000, 20_000, 30_000, 40_000]), ("skip", [10_000, 30_000]), ("queue", [10_000, 25_000]),
    ])
    func anUnfinishedRunHoldsTheNextOneBack(overlap: String, times: [Int]) async throws {
        let beat = try beat("schedule: 10s, overlap: \(overlap)")
        let lock = SingleLeaderLock()
        let lease = LeaderLease(token: "t", fence: 1, validUntil: lock.now + .seconds(3600))
        let keeper = LeaseKeeper(lease, lock: lock, troubles: beat.sender.celery.troubles)
        // Only the term runs, because the search for unfinished runs needs a real broker.
        let term = clock.spawn { [clock] in
            guard var term = try? await BeatTerm(beat, keeper) else { return }
            while let pause = try? await term.tick(), (try? await clock.sleep(for: pause)) != nil {}
        }
        defer { term.cancel() }
        try await clock.advance(by: .milliseconds(24_500))
        let first = beat.sender.id(of: "e", at: Timestamp(microsecondsSince1970: VirtualClock.start + 10_000_000))
        try await beat.overlaps.correct(first, of: beat.settings.entries[0], to: nil)
        try await clock.advance(by: .seconds(20))
        #expect(sent == times)
    }
}

/// A lock with a TTL of 9 s on the virtual clock, in place of the key in Redis.
private final class ExpiringLock: LeaderLock {
    final class Key: Sendable {
        let origin = ContinuousClock.now
        let lease = Mutex<LeaderLease?>(nil)
    }

    private struct Unreachable: Error {}

    let isCutOff = Atomic(false)
    private let key: Key
    private let clock: VirtualClock

    init(_ key: Key, _ clock: VirtualClock) {
        self.key = key
        self.clock = clock
    }

    var now: ContinuousClock.Instant { key.origin + .microseconds(clock.wallTime - VirtualClock.start) }

    func acquire() throws -> LeaderLockAttempt {
        try request { lease in
            if let lease, now < lease.validUntil { return .taken(retryAfter: lease.validUntil - now) }
            let new = LeaderLease(token: "t", fence: (lease?.fence ?? 0) + 1, validUntil: now + .seconds(9))
            lease = new
            return .held(new)
        }
    }

    func renew(_ held: LeaderLease) throws -> LeaderLease? {
        try request { lease in
            guard lease == held, now < held.validUntil else { return nil }
            lease?.validUntil = now + .seconds(9)
            return lease
        }
    }

    func release(_ held: LeaderLease) { try? request { if $0 == held { $0?.validUntil = now } } }

    func holder() -> String? { nil }

    private func request<Value: Sendable>(_ body: (inout LeaderLease?) -> Value) throws -> Value {
        guard !isCutOff.load(ordering: .relaxed) else { throw Unreachable() }
        return key.lease.withLock { body(&$0) }
    }
}
