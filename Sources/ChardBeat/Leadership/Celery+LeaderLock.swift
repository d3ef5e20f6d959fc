extension Celery {
    /// A lock that the processes with the same prefix share; nil when there is no Redis, or no Consul, to keep it in.
    ///
    /// - Parameters:
    ///   - prefix: Before the lock's keys, and itself behind `result_backend.key_prefix`.
    ///   - ttl: How long a leader that has died keeps the others from taking over.
    /// - Throws: What keeps Consul's client from being made.
    package func leaderLock(_ kind: LeaderLockKind, prefix: String, ttl: Duration) throws -> (any LeaderLock)? {
        let prefix = configuration.resultBackend.keyPrefix + prefix
        guard kind == .consul else {
            return resultClient.map { RedisLeaderLock(client: $0, prefix: prefix, ttl: ttl) }
        }
        // Never Redis instead: others may keep the same lock in Consul, and there would be two leaders.
        guard let consul = try configuration.consul.client() else { return nil }
        let key = "\(configuration.consul.leadersPrefix)\(prefix.replacing(":", with: "/"))lock"
        return ConsulLeaderLock(client: consul, key: key, ttl: ttl)
    }
}
