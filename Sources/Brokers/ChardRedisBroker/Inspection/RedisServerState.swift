import ChardRedis

/// What the server reports in `INFO`. A figure that it has not reported is nil.
package struct RedisServerState: Sendable, Hashable {
    /// Why `INFO` has failed.
    package var problem: String?
    /// Such as `Redis 7.0.15` or `Valkey 8.1.1`.
    package var version: String?
    /// In seconds.
    package var uptime: Int?
    package var clients: Int?
    /// The bytes that count against the limit.
    package var memoryUsed: Int?
    /// `maxmemory`. Nil also if there is no limit.
    package var memoryLimit: Int?
    package var evictionPolicy: String?
    /// Since the server started.
    package var evictedKeys: Int?
    package var hasAppendOnlyFile: Bool?
    /// Whether the last snapshot, or the last write to the append-only file, has failed.
    package var cannotSave = false
    package var replicas: Int?
    /// The entries of `unacked` that are not Chard's. Celery's workers hold them, for any queue of the database.
    package var heldByOthers = 0

    package init() {}

    init(info reply: RedisValue) {
        if case .error(let line) = reply { problem = line }
        var fields: [Substring: Substring] = [:]
        for line in reply.text?.split(whereSeparator: \.isNewline) ?? [] {
            if let colon = line.firstIndex(of: ":") { fields[line[..<colon]] = line[colon...].dropFirst() }
        }
        func number(_ name: Substring) -> Int? { fields[name].flatMap { Int($0) }.map { max(0, $0) } }

        version = fields["valkey_version"].map { "Valkey \($0)" } ?? fields["redis_version"].map { "Redis \($0)" }
        uptime = number("uptime_in_seconds")
        clients = number("connected_clients")
        memoryUsed = number("used_memory").map { max(0, $0 - (number("mem_not_counted_for_evict") ?? 0)) }
        memoryLimit = number("maxmemory").flatMap { $0 > 0 ? $0 : nil }
        evictionPolicy = fields["maxmemory_policy"].map(String.init)
        evictedKeys = number("evicted_keys")
        hasAppendOnlyFile = number("aof_enabled").map { $0 > 0 }
        cannotSave = fields["rdb_last_bgsave_status"] == "err" || fields["aof_last_write_status"] == "err"
        replicas = number("connected_slaves")
    }

    /// The share of the limit that is in use.
    package var memoryShare: Double? {
        guard let memoryUsed, let memoryLimit else { return nil }
        return Double(memoryUsed) / Double(memoryLimit)
    }

    /// Whether a full server deletes keys that have no expiry, and so whole queues.
    package var mayEvictQueues: Bool { memoryLimit != nil && evictionPolicy?.hasPrefix("allkeys") == true }

    /// Whether it rejects new messages. Memory use varies a little with the clients' buffers, and a server that
    /// evicts stays just below its limit.
    package var isFull: Bool { memoryShare ?? 0 >= (evictionPolicy == "noeviction" ? 0.99 : 1.01) }
}
