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
    /// How long it is remembered that an attempt is over, or back in the broker; its copies carry what else matters.
    static let remembered = 30 * 86_400

    private var milliseconds: Int { max(1, Int(duration.nanoseconds / 1_000_000)) }

    /// The lease may be under its former key instead.
    func key(_ id: String, _ retries: Int) -> String {
        results.namespace.prefix + Self.key(results.key(of: id), retries)
    }

    /// In the slot of the task's result.
    static func key(_ resultKey: String, _ retries: Int) -> String {
        "chard-lease-\(RedisSlot.tagged(resultKey)).\(retries)"
    }

    func index(_ queue: String) -> String { "\(results.prefix)chard-leases-\(queue)@\(virtualHost)" }

    private func locate(_ lease: Lease) async throws -> String {
        try await results.namespace.key(Self.key(results.key(of: lease.taskID), lease.retries), on: client)
    }

    func take(_ request: Lease.Request) async throws -> Lease.Acquisition {
        let lease = request.lease
        let origin: String
        var copyFence = 0
        var copyStarts = 0
        switch request.origin {
        case .new:
            origin = "new"
        case .redelivered:
            origin = "redelivered"
        case .resent:
            origin = "resent"
        case .copy(let fence, let starts):
            origin = "copy"
            copyFence = fence
            copyStarts = starts
        }

        let reply = try await client.evaluateState(
            LeaseScripts.take,
            keys: [results.key(of: lease.taskID), try await locate(lease)],
            arguments: [
                request.token,
                milliseconds,
                request.message.properties,
                request.message.body,
                request.worker,
                origin,
                copyFence,
                copyStarts,
                request.mostStarts,
                request.identity.digestText,
                Receipt.confirmationTime.milliseconds,
            ]
        )

        // `lease_take.lua` describes the reply.
        let numbers = reply.array?.compactMap(\.integer) ?? []
        switch numbers.first {
        case 1 where numbers.count == 5:
            try await postpone(lease.with(fence: numbers[1]), until: numbers[3])
            return .taken(fence: numbers[1], starts: numbers[2], isIDReused: numbers[4] == 1)
        case 0: return .hasSucceeded
        case -2 where numbers.count == 2: return .tooManyStarts(numbers[1])
        default:
            // The holder may have died before it indexed the lease.
            if numbers.count == 2 { try await postpone(lease.with(fence: 0), until: numbers[1]) }
            return numbers.first == -1 ? .isDuplicate : .isBusy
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
            arguments: [lease.fence, milliseconds],
            timeout: duration
        )
        switch reply.integer {
        case -1: return .unknown
        case 0, nil: return .lost
        case .some(let expiry):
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
                request.token, milliseconds, message.properties, message.body, request.worker, lease.fence, starts,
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
            arguments: [bytes, results.expiry ?? 0, began, lease.fence, document.status == .success ? 1 : 0]
        )
        return reply.integer != -1
    }

    func end(_ lease: Lease, success: Bool) async throws {
        _ = try await client.evaluate(
            LeaseScripts.end,
            keys: [try await locate(lease)],
            arguments: [lease.fence, Self.remembered, success ? 1 : 0]
        )
        try await unlist(lease)
    }

    // MARK: Moving

    func claim(_ lease: Lease, counts: Bool) async throws -> Lease.Claim {
        try await claim(lease, fence: lease.fence, counts: counts)
    }

    func claimLapsed(_ lease: Lease) async throws -> Lease.Claim { try await claim(lease, fence: -1, counts: true) }

    private func claim(_ lease: Lease, fence: Int, counts: Bool) async throws -> Lease.Claim {
        let reply = try await client.evaluate(
            LeaseScripts.claim,
            keys: [try await locate(lease)],
            arguments: [milliseconds, fence, counts ? 1 : 0]
        )
        let values = reply.array ?? []
        switch values.first?.integer {
        case 1 where values.count == 6:
            let message = Lease.Message(properties: values[3].bytes ?? [], body: values[4].bytes ?? [])
            let numbers = values.compactMap(\.integer)
            return .claimed(fence: numbers[1], starts: numbers[2], message, worker: values[5].text ?? "")
        case 0 where values.count == 2: return .notLapsed(expiry: values[1].integer ?? 0)
        default: return .nothing
        }
    }

    func markQueued(_ lease: Lease, fence: Int) async throws {
        _ = try await client.evaluate(
            LeaseScripts.queued,
            keys: [try await locate(lease)],
            arguments: [fence, Self.remembered]
        )
        try await unlist(lease)
    }

    func due(_ queue: String) async throws -> [Lease] {
        let reply = try await client.evaluate(LeaseScripts.due, keys: [index(queue)], arguments: [100])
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
