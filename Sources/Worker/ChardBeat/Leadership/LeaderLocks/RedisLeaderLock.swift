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

    /// A lock of our own is taken anew: the answer to the attempt that made it may have been lost.
    private static let acquireScript = RedisScript(
        """
        local owner = redis.call('GET', KEYS[1])
        if owner and owner ~= ARGV[1] then return {0, redis.call('PTTL', KEYS[1])} end
        redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
        local fence = redis.call('INCR', KEYS[2])
        local leader = redis.call('GET', KEYS[3])
        local seen = leader and tonumber(string.match(leader, '^%d+')) or 0
        if seen >= fence then
            fence = seen + 1
            redis.call('SET', KEYS[2], string.format('%.0f', fence))
        end
        return {1, fence}
        """
    )

    private static let renewScript = RedisScript(
        """
        if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
        return redis.call('PEXPIRE', KEYS[1], ARGV[2])
        """
    )

    private static let releaseScript = RedisScript(
        """
        if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
        return redis.call('DEL', KEYS[1])
        """
    )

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
            Self.releaseScript,
            keys: [lockKey],
            arguments: [lease.token],
            timeout: .seconds(1)
        )
    }

    private var milliseconds: Int { Int(ttl.nanoseconds / 1_000_000) }
    /// An answer that comes later is of no use.
    private var timeout: Duration { ttl / 2 }
}
