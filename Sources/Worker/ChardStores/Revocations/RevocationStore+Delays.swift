import CeleryProtocol
import ChardClient
import ChardRedis
import OrderedCollections

/// Makes the revocation of a delayed task last until it is due. Times are seconds since 1970.
extension RevocationStore {
    /// Lists delayed tasks with their due times.
    package func noteDelays(_ tasks: [String: Double], now: Double) async throws {
        // It may then wait behind a backlog, like any task that was revoked in its queue.
        try await add(tasks.mapValues { $0 + lifetime }, to: delayedKey, now: now)
    }

    /// Removes tasks that are due.
    package func forgetDelays(_ ids: [String]) async throws {
        guard !ids.isEmpty else { return }
        _ = try await results.client.send(RedisCommand("ZREM", key: delayedKey, arguments: ids))
    }

    /// Notifies all workers of those revoked tasks that are delayed. Returns these, with the end of their revocation.
    package func keepIfDelayed(_ ids: [String], now: Double) async throws -> [String: Double] {
        let scores = try await results.client.pipeline(ids.map { RedisCommand("ZSCORE", key: delayedKey, $0) })
        if let error = scores.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        let ends = zip(ids, scores).compactMap { id, score in score.text.flatMap(Double.init).map { (id, $0) } }
        let kept = Dictionary(ends) { first, _ in first }
        guard !kept.isEmpty else { return [:] }
        try await add(kept, to: keptKey, now: now)
        let news: CeleryValue = [
            "kept": .map(CeleryMap(uniqueKeysWithValues: kept.map { ($0, .double($1)) })), "db": .int(database),
        ]
        _ = try await results.client.send(RedisCommand("PUBLISH", key: idsKey, JSONWriter.bytes(news)))
        return kept
    }

    package func loadKept(now: Double) async throws -> [String: Double] {
        let reply = try await results.client.send(
            RedisCommand("ZRANGEBYSCORE", key: keptKey, String(now), "+inf", "WITHSCORES")
        )
        return Dictionary(reply.pairs.compactMap { id, end in Double(end).map { (id, $0) } }) { first, _ in first }
    }

    private func add(_ ends: [String: Double], to key: String, now: Double) async throws {
        try await results.add(ends.map { (end: $1, value: $0) }, toExpiringSet: key, now: now)
    }
}
