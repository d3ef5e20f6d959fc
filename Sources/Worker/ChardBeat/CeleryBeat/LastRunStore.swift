import CeleryProtocol

/// Passes the last runs of Celery's beat from one holder of the lock to the next.
protocol LastRunStore: Sendable {
    /// Makes this lease the only one that may write, and returns the last runs by the names of their entries.
    func takeOver(_ lease: LeaderLease) async throws -> [String: Timestamp]

    /// The `storedForm` of the lease that may write. Nil if the store is empty.
    func writer(timeout: Duration) async throws -> String?

    /// Stores an entry's last run, or deletes it if `time` is nil.
    ///
    /// - Throws: `BeatError.fenced` if another lease has taken over.
    func setLastRun(_ time: Timestamp?, of entry: String, lease: LeaderLease) async throws
}

extension LeaderLease {
    /// How a store names the lease that may write.
    var storedForm: String { "\(fence) \(token)" }
}

extension RedisBeatStore: LastRunStore {
    func takeOver(_ lease: LeaderLease) async throws -> [String: Timestamp] {
        try await begin(lease).last.mapValues(\.time)
    }

    func setLastRun(_ time: Timestamp?, of entry: String, lease: LeaderLease) async throws {
        guard let time else { return try await forget(entry, importMark: nil, lease: lease) }
        try await reset(entry, to: time, fingerprint: "", lease: lease)
    }
}
