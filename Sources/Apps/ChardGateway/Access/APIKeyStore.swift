import CeleryWorker
import ChardRedis

/// The API keys that were created at run time: one Redis hash, by key ID.
package struct APIKeyStore: Sendable {
    private let redis: RedisClient
    private let hash: String

    init(_ context: GatewayContext) {
        redis = context.redis
        hash = context.prefix + "keys"
    }

    /// - Throws: `GatewayError` if no result backend is configured.
    package init(_ celery: Celery) throws {
        self.init(try GatewayContext(celery: celery, settings: celery.configuration.section(GatewaySettings.self)))
    }

    package func create(client: String, note: String, lifetime: Duration?) async throws -> (key: APIKey, secret: String)
    {
        let new = APIKey.make(client: client, note: note, lifetime: lifetime)
        _ = try await redis.send(RedisCommand("HSET", key: hash, new.key.id, new.key.json))
        return new
    }

    /// All keys, also expired ones, the oldest first.
    package func all() async throws -> [APIKey] {
        let fields = try await redis.send(RedisCommand("HGETALL", key: hash)).array ?? []
        return stride(from: 1, to: fields.count, by: 2)
            .compactMap { APIKey(id: fields[$0 - 1].text ?? "", json: fields[$0].bytes ?? []) }
            .sorted { $0.created < $1.created }
    }

    func find(_ id: String) async throws -> APIKey? { try await stored(id).flatMap { APIKey(id: id, json: $0) } }

    /// Creates a successor for the same client. The old key works for at most `grace` more.
    ///
    /// Without a `lifetime`, the successor gets the one that the old key was created with.
    package func rotate(
        _ id: String,
        grace: Duration,
        lifetime: Duration?
    ) async throws -> (old: APIKey, key: APIKey, secret: String) {
        guard let json = try await stored(id), var old = APIKey(id: id, json: json) else { throw Self.unknown }
        let end = Timestamp.fromNow(grace)
        old.expires = min(old.expires ?? end, end)
        let lifetime = lifetime ?? old.lifetime.map { .milliseconds($0) }
        let new = APIKey.make(client: old.client, note: old.note, lifetime: lifetime)
        let reply = try await redis.evaluate(
            GatewayScripts.rotateAPIKey,
            keys: [hash],
            arguments: [id, json, old.json, new.key.id, new.key.json]
        )
        guard reply.integer == 1 else {
            throw GatewayError("the key \(id) was just rotated or revoked by another command; list the keys and retry")
        }
        return (old, new.key, new.secret)
    }

    package func revoke(_ id: String) async throws -> APIKey {
        guard let key = try await find(id) else { throw Self.unknown }
        _ = try await redis.send(RedisCommand("HDEL", key: hash, id))
        return key
    }

    private func stored(_ id: String) async throws -> [UInt8]? {
        try await redis.send(RedisCommand("HGET", key: hash, id)).bytes
    }

    /// Does not repeat the ID, which may be a secret that was pasted by mistake.
    private static let unknown = GatewayError(
        "there is no API key with this ID; `chard gateway keys list` shows the IDs"
    )
}
