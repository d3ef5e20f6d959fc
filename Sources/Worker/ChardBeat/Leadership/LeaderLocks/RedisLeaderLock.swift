import ChardIO
import ChardRedis
import Foundation

/// The lock as a key in Redis that expires unless it is renewed; a counter beside it gives the fencing numbers.
struct RedisLeaderLock: LeaderLock {
    let client: RedisClient
    let lockKey: String
    let fenceKey: String
    /// What a store has seen (``RedisBeatStore``): a lock of Consul's may have given larger numbers before.
    let leaderKey: String
    let ttl: Duration
    /// Unique, then who we are, for those who look.
    private let token = "\(TaskID.make()) \(Hostname.full), pid \(ProcessInfo.processInfo.processIdentifier)"

    init(client: RedisClient, prefix: String, ttl: Duration) {
        self.client = client
        self.ttl = ttl
        let prefix = client.url.together(prefix)
        lockKey = prefix + "lock"
        leaderKey = prefix + "leader"
        fenceKey = prefix + "fence"
    }

    var now: ContinuousClock.Instant { .now }

    func holder() async throws -> String? {
        try await client.send(RedisCommand("GET", key: lockKey)).text.map(LeaderRecord.holder)
    }

    private static let acquireScript = LuaLibrary.standard.script(PackageResources.leader_lock_acquire_lua)
    private static let renewScript = LuaLibrary.standard.script(PackageResources.leader_lock_renew_lua)

    func acquire() async throws -> LeaderLockAttempt {
        let start = now
        let reply = try await client.evaluate(
            Self.acquireScript,
            keys: [lockKey, fenceKey, leaderKey],
            arguments: [token, milliseconds],
            timeout: timeout
        )
        let numbers = reply.array?.compactMap(\.integer) ?? []
        guard numbers.count == 2 else { return .taken(retryAfter: .seconds(1)) }
        if numbers[0] == 1 { return .held(LeaderLease(token: token, fence: numbers[1], validUntil: start + ttl)) }
        return .taken(retryAfter: .milliseconds(max(1, numbers[1] + 1)))
    }

    func renew(_ lease: LeaderLease) async throws -> LeaderLease? {
        let start = now
        let reply = try await client.evaluate(
            Self.renewScript,
            keys: [lockKey],
            arguments: [lease.token, milliseconds],
            timeout: timeout
        )
        guard reply.integer == 1 else { return nil }
        var renewed = lease
        renewed.validUntil = start + ttl
        return renewed
    }

    func release(_ lease: LeaderLease) async {
        _ = try? await client.evaluate(
            .releaseLock,
            keys: [lockKey],
            arguments: [lease.token],
            timeout: .seconds(1)
        )
    }

    private var milliseconds: Int { Int(ttl.nanoseconds / 1_000_000) }
    /// An answer that comes later is of no use.
    private var timeout: Duration { ttl / 2 }
}
