import ChardConsul

/// A lock that decides who leads, as anybody sees it who looks.
package struct LeaderRecord: Sendable, Hashable {
    /// What its holder does: `beat`.
    package var name: String
    /// The key, in Consul's store or in Redis.
    package var key: String
    package var isInConsul: Bool
    /// Whether `key` is the name of a Kubernetes Lease.
    package var isLease = false
    /// Host and process; nil: nobody leads.
    package var holder: String?
    /// Seconds since 1970; nil: the lock does not tell.
    package var since: Double?

    package init(name: String, key: String, isInConsul: Bool, holder: String?, since: Double? = nil) {
        (self.name, self.key, self.isInConsul) = (name, key, isInConsul)
        (self.holder, self.since) = (holder, since)
    }

    /// All elections below the prefix, and what else is locked there.
    package static func all(_ entries: [ConsulEntry], below prefix: String) -> [LeaderRecord] {
        let elections = "\(prefix)leaders/"
        return entries.compactMap { entry in
            let isElection = entry.key.hasPrefix(elections)
            guard isElection || entry.session != nil, !entry.key.hasSuffix("/") else { return nil }
            var words = entry.key.dropFirst(prefix.count).split(separator: "/").map(String.init)
            if isElection, words.last == "lock" { words.removeLast() }
            let fence = ConsulLeaderLock.fence(of: entry.text)
            return LeaderRecord(
                name: (isElection ? words.last : nil) ?? words.joined(separator: "/"),
                key: entry.key,
                isInConsul: true,
                holder: entry.session == nil ? nil : holder(in: entry.text),
                // Fencing numbers begin at the clock's milliseconds.
                since: entry.session != nil && fence > 1_000_000_000_000 ? Double(fence) / 1000 : nil
            )
        }
    }

    /// Who wrote a lock's value: what stands behind its number or token.
    static func holder(in value: String) -> String {
        value.split(separator: " ", maxSplits: 1).dropFirst().first.map(String.init)
            ?? "an unnamed process"
    }

    /// The lock of the beats, where it is in Redis or Kubernetes; nil: it is elsewhere, or there is nothing to send.
    package static func beat(_ celery: Celery) async throws -> LeaderRecord? {
        let settings = celery.configuration.beat
        if let lease = celery.configuration.beatLease, !settings.entries.isEmpty {
            var record = LeaderRecord(name: "beat", key: lease, isInConsul: false, holder: try await Beat.lock(celery).holder())
            record.isLease = true
            return record
        }
        guard settings.lock == .redis, !settings.entries.isEmpty, let client = celery.results?.client else {
            return nil
        }
        let prefix = celery.configuration.resultBackend.keyPrefix + settings.keyPrefix
        let lock = RedisLeaderLock(client: client, prefix: prefix, ttl: settings.lockTTL)
        return LeaderRecord(name: "beat", key: lock.lockKey, isInConsul: false, holder: try await lock.holder())
    }
}
