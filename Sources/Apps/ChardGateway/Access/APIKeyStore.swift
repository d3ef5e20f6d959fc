import CeleryWorker
import ChardRedis

/// The API keys that were created at run time: one Redis hash, by key ID.
package struct APIKeyStore: Sendable {
    private let redis: RedisClient
    private let recordsKey: String

    init(_ context: GatewayContext) {
        redis = context.redis
        recordsKey = context.prefix + "keys"
    }

    /// - Throws: `GatewayError` if no result backend is configured.
    package init(_ celery: Celery) throws {
        self.init(try GatewayContext(celery: celery, settings: celery.configuration.section(GatewaySettings.self)))
    }

    /// Stores a new key. Its secret is returned only here, and cannot be read later.
    package func create(
        client: String,
        note: String,
        lifetime: Duration?
    ) async throws -> (key: APIKey, secret: String) {
        let new = APIKey.make(client: client, note: note, lifetime: lifetime)
        _ = try await redis.send(RedisCommand("HSET", key: recordsKey, new.key.id, new.key.json))
        return new
    }

    /// All keys, including expired ones, with the oldest first.
    package func all() async throws -> [APIKey] {
        let idsAndRecords = try await redis.send(RedisCommand("HGETALL", key: recordsKey)).array ?? []
        let keys = stride(from: 1, to: idsAndRecords.count, by: 2).compactMap { index in
            APIKey(id: idsAndRecords[index - 1].text ?? "", json: idsAndRecords[index].bytes ?? [])
        }
        return keys.sorted { $0.created < $1.created }
    }

    func find(_ id: String) async throws -> APIKey? {
        guard let json = try await stored(id) else { return nil }
        return APIKey(id: id, json: json)
    }

    /// Creates a successor for the same client. The old key works for at most `grace` more.
    ///
    /// Without a `lifetime`, the successor gets the one that the old key was created with.
    package func rotate(
        _ id: String,
        grace: Duration,
        lifetime: Duration?
    ) async throws -> (old: APIKey, key: APIKey, secret: String) {
        guard let json = try await stored(id), var old = APIKey(id: id, json: json) else { throw Self.unknownKey }
        let end = Timestamp.fromNow(grace)
        old.expires = min(old.expires ?? end, end)
        let lifetime = lifetime ?? old.lifetime.map { .milliseconds($0) }
        let new = APIKey.make(client: old.client, note: old.note, lifetime: lifetime)

        let reply = try await redis.evaluate(
            GatewayScripts.rotateAPIKey,
            keys: [recordsKey],
            arguments: [id, json, old.json, new.key.id, new.key.json]
        )
        guard reply.integer == 1 else {
            throw GatewayError("the key \(id) was just rotated or revoked by another command; list the keys and retry")
        }
        return (old, new.key, new.secret)
    }

    /// Deletes a key, and returns its last record.
    package func revoke(_ id: String) async throws -> APIKey {
        guard let key = try await find(id) else { throw Self.unknownKey }
        _ = try await redis.send(RedisCommand("HDEL", key: recordsKey, id))
        return key
    }

    private func stored(_ id: String) async throws -> [UInt8]? {
        try await redis.send(RedisCommand("HGET", key: recordsKey, id)).bytes
    }

    /// The message does not repeat the ID, which may be a secret that was pasted by mistake.
    private static let unknownKey = GatewayError(
        "there is no API key with this ID; `chard gateway keys list` shows the IDs"
    )
}
