import ChardServices

extension Celery {
    /// A lock that the processes with the same prefix share; nil when there is no Redis, or no Consul, to keep it in.
    ///
    /// - Parameters:
    ///   - prefix: Before the lock's keys, and itself behind `result_backend.key_prefix`.
    ///   - ttl: How long a leader that has died keeps the others from taking over.
    ///   - lease: The name of the Kubernetes Lease, if the settings give one.
    /// - Throws: An error if the client for Consul or Kubernetes cannot be created.
    package func leaderLock(_ kind: LeaderLockKind, prefix: String, ttl: Duration, lease: String?) throws -> (any LeaderLock)? {
        if kind == .kubernetes {
            let name = configuration.leaseName(lease, prefix: prefix)
            return KubernetesLeaderLock(client: try configuration.kubernetes.client(), name: name, ttl: ttl)
        }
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

extension WorkerConfiguration {
    package func leaseName(_ configured: String?, prefix: String) -> String {
        configured ?? KubernetesLeaderLock.name(for: resultBackend.keyPrefix + prefix)
    }

    /// Nil unless beat's lock is a Kubernetes Lease.
    package var beatLease: String? { beat.lock == .kubernetes ? leaseName(beat.lease, prefix: beat.keyPrefix) : nil }
}
