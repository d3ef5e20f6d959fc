import CeleryProtocol
import ChardTestClock
import Logging
import Synchronization
import Testing

@testable import ChardBeat

/// A Redis with one lock of 10 s and the last runs, on a virtual clock.
private final class Server: LastRunStore {
    struct Outage: Error {}

    struct Contents {
        var isDown = false
        /// The beat that has not reconnected yet.
        var disconnected: String?
        var holder: LeaderLease?
        var fence = 0
        var writer: String?
        var lastRuns: [String: Timestamp] = [:]
    }

    let clock = VirtualClock()
    let contents = Mutex(Contents())
    private let origin = ContinuousClock.now

    var now: ContinuousClock.Instant { origin + .microseconds(clock.wallTime - VirtualClock.start) }

    func use<Value: Sendable>(_ body: (inout Contents) throws -> Value) throws -> Value {
        var current = contents.withLock { $0 }
        if current.isDown { throw Outage() }
        if let holder = current.holder, holder.validUntil <= now { current.holder = nil }
        let value = try body(&current)
        contents.withLock { [current] in $0 = current }
        return value
    }

    func takeOver(_ lease: LeaderLease) throws -> [String: Timestamp] {
        try use { contents in
            contents.writer = lease.storedForm
            return contents.lastRuns
        }
    }

    func writer(timeout: Duration) throws -> String? { try use { $0.writer } }

    func setLastRun(_ time: Timestamp?, of entry: String, lease: LeaderLease) throws {
        try use { contents in
            guard contents.writer == lease.storedForm else { throw BeatError.fenced }
            contents.lastRuns[entry] = time
        }
    }
}

private struct ServerLock: LeaderLock {
    let server: Server
    let token: String

    var now: ContinuousClock.Instant { server.now }

    func acquire() throws -> LeaderLockAttempt {
        try server.use { contents in
            guard contents.holder == nil else { return .taken(retryAfter: .seconds(1)) }
            contents.fence += 1
            let lease = LeaderLease(token: token, fence: contents.fence, validUntil: now + .seconds(10))
            contents.holder = lease
            return .held(lease)
        }
    }

    func renew(_ lease: LeaderLease) throws -> LeaderLease? {
        try server.use { contents in
            if contents.disconnected == token { throw Server.Outage() }
            guard contents.holder?.token == token else { return nil }
            contents.holder?.validUntil = now + .seconds(10)
            return contents.holder
        }
    }

    func release(_ lease: LeaderLease) {
        try? server.use { if $0.holder?.token == token { $0.holder = nil } }
    }

    func holder() throws -> String? { try server.use { $0.holder?.token } }
}

@Suite(.timeLimit(.minutes(5)))
struct CeleryBeatLockTests {
    private let server = Server()
    private let run = Timestamp(microsecondsSince1970: 7)

    private func lock(_ name: String, sharesRuns: Bool = true, ttl: Duration = .seconds(10)) -> CeleryBeatLock {
        CeleryBeatLock(
            lock: ServerLock(server: server, token: name),
            store: sharesRuns ? server : nil,
            ttl: ttl,
            logger: Logger(label: name) { _ in SwiftLogNoOpLogHandler() },
            clock: server.clock,
            isDenied: { _ in false }
        )
    }

    @Test(arguments: [false, true])
    func theLeaderKeepsItsPlaceAndItsRunsThroughAnOutage(losesData: Bool) async throws {
        let leader = lock("leader")
        let standby = lock("standby")
        _ = await leader.acquire()
        let tasks = [server.clock.spawn { _ = await standby.acquire() }, server.clock.spawn { await leader.keep() }]
        defer { for task in tasks { task.cancel() } }

        server.contents.withLock { $0.isDown = true }
        try await server.clock.advance(by: .seconds(60))
        #expect(await leader.permitsSending())
        #expect(await leader.record(["bill": run]))
        #expect(leader.problem != nil && standby.problem != nil)

        server.contents.withLock { contents in
            if losesData { contents = Server.Contents() }
            contents.isDown = false
        }
        try await server.clock.advance(by: .seconds(60))
        #expect(leader.isLeading && !standby.isLeading && leader.problem == nil && standby.problem == nil)
        #expect(try server.use { $0.lastRuns } == ["bill": run])
    }

    /// The pause between two attempts to connect grows to 5 s, however short the lock is.
    @Test func theStandbyWaitsForALeaderThatReconnectsLate() async throws {
        let leader = lock("leader", ttl: .seconds(3))
        let standby = lock("standby", ttl: .seconds(3))
        _ = await leader.acquire()
        let tasks = [server.clock.spawn { _ = await standby.acquire() }, server.clock.spawn { await leader.keep() }]
        defer { for task in tasks { task.cancel() } }

        server.contents.withLock { contents in
            contents.isDown = true
            contents.disconnected = "leader"
        }
        try await server.clock.advance(by: .seconds(60))
        server.contents.withLock { $0.isDown = false }
        try await server.clock.advance(by: .seconds(5))
        server.contents.withLock { $0.disconnected = nil }
        try await server.clock.advance(by: .seconds(60))
        #expect(leader.isLeading && !standby.isLeading)
    }

    @Test func aLeaderThatWasReplacedStopsAlthoughTheLockIsFreeAgain() async throws {
        let frozen = lock("frozen")
        let other = lock("other")
        _ = await frozen.acquire()
        await frozen.record(["bill": run])
        server.clock.jump(by: .seconds(60))
        #expect(await other.acquire() == CeleryBeatLock.Grant(hasLock: true, lastRuns: ["bill": run]))
        server.clock.jump(by: .seconds(60))

        let permission = Task(executorPreference: server.clock) { await frozen.permitsSending() }
        server.clock.spawn { await frozen.keep() }
        try await server.clock.advance(by: .seconds(5))
        #expect(await !permission.value)
    }

    @Test func withoutAStoreASuccessorDistrustsItsFile() async throws {
        let first = lock("first", sharesRuns: false)
        let second = lock("second", sharesRuns: false)
        #expect(await first.acquire()?.isStale == false)
        let grant = Task(executorPreference: server.clock) { await second.acquire() }
        try await server.clock.advance(by: .seconds(12))
        #expect(await grant.value?.isStale == true)
    }
}
