import ChardConsul
import ChardIO
import Foundation

/// The lock as a key of Consul's store, held by a session that ends unless it is renewed.
///
/// Both are kept by a majority of Consul's servers: a leader on the side of a minority can renew nothing, and its lease
/// runs out before another is given. The key's value is `<fence> <holder>`; it stays when the lock is released, so that
/// fencing numbers grow. They begin at the clock's milliseconds, so that they go on growing after Consul lost its data,
/// and are larger than those that a lock in Redis counts from 1.
///
/// Consul ends a session no sooner than its time, counted from the last renewal, but may take twice as long; then the lock
/// stays closed for half the time more (its lock-delay), which is as long as a leader may take to learn that somebody
/// ended its session by order.
struct ConsulLeaderLock: LeaderLock {
    let client: ConsulClient
    let key: String
    let ttl: Duration
    private let name = "\(Hostname.full), pid \(ProcessInfo.processInfo.processIdentifier)"

    /// - Parameter ttl: 10 s at least.
    init(client: ConsulClient, key: String, ttl: Duration) {
        // An answer that comes later is of no use.
        self.client = client.within(ttl / 2)
        self.key = key
        self.ttl = ttl
    }

    var now: ContinuousClock.Instant { .now }

    func acquire() async throws -> LeaderLockAttempt {
        let entry = try await client.entry(key)
        guard entry?.session == nil else { return .taken(retryAfter: .seconds(1)) }
        let start = now
        let session = try await client.createSession(name: "leader: \(key)", ttl: ttl, lockDelay: ttl / 2)
        let last = entry.map { Self.fence(of: $0.text) } ?? 0
        let fence = max(last + 1, Int(WallClock.microseconds / 1000))
        do {
            let value = "\(fence) \(name)"
            if try await client.lock(key, value: value, session: session, seen: entry?.modifyIndex) {
                return .held(LeaderLease(token: session, fence: fence, validUntil: start + ttl))
            }
        } catch {
            // Whether it was taken is unknown; without its session it is free.
            try? await client.destroySession(session)
            throw error
        }
        try? await client.destroySession(session)
        return .taken(retryAfter: .seconds(1))
    }

    func renew(_ lease: LeaderLease) async throws -> LeaderLease? {
        let start = now
        guard try await client.renewSession(lease.token) else { return nil }
        // A session outlives a lock that somebody deleted.
        guard try await client.entry(key)?.session == lease.token else { return nil }
        var renewed = lease
        renewed.validUntil = start + ttl
        return renewed
    }

    func release(_ lease: LeaderLease) async {
        let client = client.within(.seconds(1))
        try? await client.release(key, value: "\(lease.fence) \(name)", session: lease.token)
        try? await client.destroySession(lease.token)
    }

    func holder() async throws -> String? {
        guard let entry = try await client.entry(key), entry.session != nil else { return nil }
        return LeaderRecord.holder(in: entry.text)
    }

    /// The number in a key's value; 0 when somebody wrote something else.
    static func fence(of value: String) -> Int { value.split(separator: " ").first.flatMap { Int($0) } ?? 0 }
}
