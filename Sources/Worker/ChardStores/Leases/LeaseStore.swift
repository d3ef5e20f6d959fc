import CeleryProtocol
import ChardClient
import ChardIO
import ChardRedis

/// Leases in Redis: one hash per attempt of a task, and one sorted set per queue by the time when they lapse.
///
/// The sorted set is only a hint where to look, since it may be on another node of a cluster; the hash decides.
struct LeaseStore: LeaseLedger {
    let client: RedisClient
    let results: RedisResultCommands
    /// How long a lease holds without being renewed.
    let duration: Duration
    /// Tells the queues of several virtual hosts apart that share a Redis.
    let virtualHost: String
    /// How long a lease is kept after its attempt has ended or its message is back in the broker.
    private static let retentionSeconds = 30 * 86_400
    /// The most lapsed leases that one request returns.
    private static let duePageSize = 100
    /// What `lease_claim.lua` takes instead of a fence from a caller that does not hold the lease.
    private static let noFence = -1
    /// The reply of `LeaseScripts.store` to a caller that has lost the lease.
    private static let storeRejected = -1

    private var durationMilliseconds: Int { max(1, Int(duration.nanoseconds / 1_000_000)) }

    /// The key of an attempt's lease. A lease of an earlier release may be under its former key instead.
    func key(_ id: String, _ retries: Int) -> String {
        results.namespace.prefix + Self.key(results.key(of: id), retries)
    }

    /// A lease's key without the prefix. It is in the same slot of a cluster as the task's result.
    static func key(_ resultKey: String, _ retries: Int) -> String {
        "chard-lease-\(RedisSlot.tagged(resultKey)).\(retries)"
    }

    func index(_ queue: String) -> String { "\(results.prefix)chard-leases-\(queue)@\(virtualHost)" }

    /// The key under which a lease is stored, which may be its former one.
    private func locate(_ lease: Lease) async throws -> String {
        try await results.namespace.key(Self.key(results.key(of: lease.taskID), lease.retries), on: client)
    }

    func take(_ request: Lease.Request) async throws -> Lease.Acquisition {
        let lease = request.lease
        let origin = OriginArguments(request.origin)
        let reply = try await client.evaluateState(
            LeaseScripts.take,
            keys: [results.key(of: lease.taskID), try await locate(lease)],
            arguments: [
                request.token,
                durationMilliseconds,
                request.message.properties,
                request.message.body,
                request.worker,
                origin.name,
                origin.copyFence,
                origin.copyStarts,
                request.mostStarts,
                request.identity.digestText,
                Receipt.confirmationTime.milliseconds,
            ]
        )

        switch TakeReply(reply) {
        case .taken(let fence, let starts, let expiry, let isIDReused):
            try await postpone(lease.with(fence: fence), until: expiry)
            return .taken(fence: fence, starts: starts, isIDReused: isIDReused)
        case .denied(let acquisition, let holderExpiry):
            // The holder may have died before it indexed the lease.
            if let holderExpiry { try await postpone(lease.with(fence: 0), until: holderExpiry) }
            return acquisition
        }
    }

    func confirm(_ lease: Lease, of message: MessageIdentity) async throws {
        _ = try await client.evaluate(
            LeaseScripts.confirm,
            keys: [try await locate(lease)],
            arguments: [message.digestText]
        )
    }

    func renew(_ lease: Lease) async throws -> Lease.Renewal {
        let reply = try await client.evaluate(
            LeaseScripts.renew,
            keys: [try await locate(lease)],
            arguments: [lease.fence, durationMilliseconds],
            timeout: duration
        )
        switch RenewReply(reply) {
        case .unknown: return .unknown
        case .lost: return .lost
        case .renewed(let expiry):
            try await postpone(lease, until: expiry)
            return .renewed
        }
    }

    func restore(_ request: Lease.Request, starts: Int, isIDReused: Bool) async throws -> Bool {
        let lease = request.lease
        let message = request.message
        let reply = try await client.evaluateState(
            LeaseScripts.restore,
            keys: [results.key(of: lease.taskID), try await locate(lease)],
            arguments: [
                request.token,
                durationMilliseconds,
                message.properties,
                message.body,
                request.worker,
                lease.fence,
                starts,
                isIDReused ? 1 : 0,
            ]
        )
        guard let expiry = reply.integer, expiry > 0 else { return false }
        try await postpone(lease, until: expiry)
        return true
    }

    func store(_ document: ResultDocument, _ lease: Lease) async throws -> Bool {
        var stamp = DateStamp()
        let bytes = results.protect(document.bytes(now: WallClock.microseconds, stamp: &stamp))
        let began: [UInt8] = document.runBegan.map { RedisResultCommands.time($0) } ?? []
        let reply = try await client.evaluateState(
            LeaseScripts.store,
            keys: [results.key(of: lease.taskID), try await locate(lease)],
            arguments: [bytes, results.expiry ?? 0, began, lease.fence, document.status == .success ? 1 : 0],
            whenFull: .useReserve
        )
        return reply.integer != Self.storeRejected
    }

    func end(_ lease: Lease, success: Bool) async throws {
        _ = try await client.evaluate(
            LeaseScripts.end,
            keys: [try await locate(lease)],
            arguments: [lease.fence, Self.retentionSeconds, success ? 1 : 0]
        )
        try await unlist(lease)
    }

    // MARK: Moving

    func claim(_ lease: Lease, counts: Bool) async throws -> Lease.Claim {
        try await claim(lease, fence: lease.fence, counts: counts)
    }

    func claimLapsed(_ lease: Lease) async throws -> Lease.Claim {
        try await claim(lease, fence: Self.noFence, counts: true)
    }

    private func claim(_ lease: Lease, fence: Int, counts: Bool) async throws -> Lease.Claim {
        let reply = try await client.evaluate(
            LeaseScripts.claim,
            keys: [try await locate(lease)],
            arguments: [durationMilliseconds, fence, counts ? 1 : 0]
        )
        return Lease.Claim(reply: reply)
    }

    func markQueued(_ lease: Lease, fence: Int) async throws {
        _ = try await client.evaluate(
            LeaseScripts.queued,
            keys: [try await locate(lease)],
            arguments: [fence, Self.retentionSeconds]
        )
        try await unlist(lease)
    }

    func due(_ queue: String) async throws -> [Lease] {
        let reply = try await client.evaluate(LeaseScripts.due, keys: [index(queue)], arguments: [Self.duePageSize])
        let texts = reply.array?.compactMap(\.text) ?? []
        return texts.compactMap { Lease(entry: $0, queue: queue) }
    }

    func postpone(_ lease: Lease, until expiry: Int) async throws {
        _ = try await client.send(RedisCommand("ZADD", key: index(lease.queue), expiry, lease.entry))
    }

    func unlist(_ lease: Lease) async throws {
        _ = try await client.send(RedisCommand("ZREM", key: index(lease.queue), lease.entry))
    }
}
