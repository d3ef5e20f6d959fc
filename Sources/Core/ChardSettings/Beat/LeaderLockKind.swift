/// The lock that elects a leader among several processes.
public enum LeaderLockKind: String, Sendable, CaseIterable {
    /// A key in the result backend's Redis.
    case redis
    /// A Consul session, which a majority of Consul's servers store.
    case consul
    /// A Kubernetes Lease.
    case kubernetes
}
