/// Who decides which of several processes leads.
public enum LeaderLockKind: String, Sendable, CaseIterable {
    /// A key in the Redis of the results.
    case redis
    /// A session of Consul's, which a majority of its servers keeps.
    case consul
    /// A Kubernetes Lease.
    case kubernetes
}
