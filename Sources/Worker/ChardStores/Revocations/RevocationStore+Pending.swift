import CeleryProtocol
import ChardClient
import ChardRedis

/// Makes a revocation last until its message is discarded.
///
/// A revocation is *pending* until then. Only an ID that is never reused can be pending, because a revoked task may
/// have no message at all, and its revocation must not discard a later task.
extension RevocationStore {
    /// Lists revoked tasks as pending, and drops the oldest ones above the limit.
    func savePending(_ ids: [String], now: Double) async throws {
        let additions = Self.additions(of: ids.filter(TaskID.isNeverReused), score: now, to: pendingKey)
        guard !additions.isEmpty else { return }
        try await send(additions + [RedisCommand("ZREMRANGEBYRANK", key: pendingKey, 0, -1 - limit)])
    }

    /// Ends a pending revocation on all workers.
    package func noteDiscarded(_ id: String) async throws {
        let news: CeleryValue = ["discarded": .array([.string(id)]), "db": .int(database)]
        try await send([
            RedisCommand("ZREM", key: pendingKey, id),
            RedisCommand("PUBLISH", key: idsKey, JSONWriter.bytes(news)),
        ])
    }

    /// The pending revocations, oldest first.
    package func loadPending() async throws -> [RevokedIDs.Entry] {
        let reply = try await results.client.send(RedisCommand("ZRANGE", key: pendingKey, 0, -1, "WITHSCORES"))
        return reply.pairs.compactMap { id, time in Double(time).map { RevokedIDs.Entry(id: id, time: $0) } }
    }

    private func send(_ commands: [RedisCommand]) async throws {
        let replies = try await results.client.pipeline(commands)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
    }
}
