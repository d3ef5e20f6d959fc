import ChardClient
import ChardIO
import ChardRedis

extension Celery {
    /// Whether the workers' shared list names the task as revoked; nil without Redis, where each worker has its own.
    package func isRevoked(_ id: String) async throws -> Bool? {
        guard let store else { return nil }
        let command = RedisCommand("ZSCORE", key: RevocationStore.idsKey(store), id)
        let expires = try await store.client.send(command).text.flatMap(Double.init)
        if let expires, expires > WallClock.seconds { return true }
        return try await !store.client.send(RedisCommand("ZSCORE", key: RevocationStore.pendingKey(store), id)).isNull
    }
}
