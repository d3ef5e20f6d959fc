import ChardRedis
import ChardRedisBroker

/// The part of `chard check` for a Redis broker.
extension SettingsCheck {
    private static let minRedisVersion = 7
    /// The share of `maxmemory` above which a server counts as nearly full.
    private static let nearlyFullShare = 0.9

    /// The reasons why no worker can use the server. If there are any, its queues cannot be read either.
    package static func obstacles(_ server: RedisBrokerFacts, url: RedisURL, keyPrefix: String) -> [Finding] {
        let info = RedisBrokerInfo(fields: facts(server.info ?? ""))
        var texts: [String] = []
        if let version = info.redisVersion, let major = info.majorVersion, major < minRedisVersion {
            texts.append("Redis \(version) is too old for a broker; use Redis 7 or later, or Valkey")
        }
        if info.isReplica {
            let primary = info.primaryAddress
            texts.append("this server is a replica and rejects tasks; use its primary \(primary), or sentinel://")
        }
        if info.isClusterNode, !RedisSlot.hasTag(keyPrefix) {
            texts.append(
                "this server is a node of a Redis Cluster; use a single server or Sentinel, or put a hash tag such as "
                    + "{celery} in broker.redis.key_prefix (global_keyprefix) and name the node that has its slot"
            )
        }
        if let error = server.scriptError {
            texts.append("Lua scripts cannot run (\(error)); allow EVAL and EVALSHA, see docs/security/permissions.md")
        }

        let findings = texts.map { Finding(.problem, "broker", "\(url): \($0)") }
        guard !server.missing.isEmpty else { return findings }
        return findings + redisPermissions(server.missing, user: url.user, subject: "broker rights")
    }

    /// What could lose or delay tasks on a server that workers can use.
    package static func redisBroker(_ server: RedisBrokerFacts, url: RedisURL) -> [Finding] {
        let info = RedisBrokerInfo(fields: facts(server.info ?? ""))
        var findings = [brokerFinding(.ok, "\(url): \(info.productName), login accepted")]
        if server.info == nil {
            findings.append(
                brokerFinding(.note, "INFO is not allowed, so the version, memory and persistence are unknown")
            )
        } else {
            findings += eviction(info) + freeMemory(info) + persistence(info, snapshots: server.snapshots)
        }
        return findings + optionalPermissions(of: server) + keys(of: server)
    }

    /// Notes about permissions that workers can do without.
    private static func optionalPermissions(of server: RedisBrokerFacts) -> [Finding] {
        var findings: [Finding] = []
        if !server.canWake {
            let text =
                "client tracking or its channels are not available, so idle workers poll every 100 ms; allow them as "
                + "in docs/security/permissions.md if the server has them"
            findings.append(brokerFinding(.note, text))
        }
        if !server.missingForReplicas.isEmpty {
            let text =
                "\(server.missingForReplicas.joined(separator: " and ")) cannot be used, so senders may not wait for "
                + "a replica, and a failover can lose accepted tasks; see docs/security/permissions.md"
            findings.append(brokerFinding(.note, text))
        }
        return findings
    }

    /// Findings about keys of the wrong type, and about parked tasks.
    private static func keys(of server: RedisBrokerFacts) -> [Finding] {
        var findings: [Finding] = []
        for wrong in server.wrongKeys {
            let text =
                "the key \(RedisBrokerFacts.readable(wrong.key.name)) is a \(wrong.type), but must be a "
                + "\(wrong.key.type); delete it, or give the broker its own database or key prefix"
            findings.append(brokerFinding(.problem, text))
        }
        if server.parked > 0 {
            let text =
                "holding queues have \(server.parked) task\(server.parked == 1 ? "" : "s"), which Celery workers do "
                + "not read; the last Chard worker of their queue returns them when it shuts down gracefully"
            findings.append(brokerFinding(.note, text))
        }
        return findings
    }

    private static func brokerFinding(_ level: Level, _ text: String) -> Finding {
        Finding(level, "broker", text)
    }

    /// The findings about a queue in a Redis broker, where the status counts only Chard's consumers.
    package static func redisQueue(_ settings: QueueSettings, status: QueueStatus?, dead: QueueStatus?) -> [Finding] {
        // A broadcast has no list.
        guard !settings.isForEveryWorker else { return queue(settings, status: nil, dead: dead) }

        // An empty queue that only Celery uses may have no key.
        let status = status ?? QueueStatus(messages: 0, consumers: 0)
        var findings = queue(settings, status: status, dead: dead)
        if status.consumers > 0 {
            let unit = status.consumers == 1 ? "Chard worker" : "Chard workers"
            findings[0].text = "\(status.messages) waiting, \(status.consumers) \(unit)"
        } else {
            findings[0].level = .note
            findings[0].text =
                "\(status.messages) waiting and no Chard worker; Redis does not show Celery workers, so unless "
                + "`chard inspect active_queues` lists one, start `chard worker -Q \(settings.name)`"
        }
        return findings
    }

    /// The finding about eviction, if any. A `volatile-*` policy is harmless, because the keys that hold tasks never
    /// expire.
    private static func eviction(_ info: RedisBrokerInfo) -> [Finding] {
        guard let policy = info.evictionPolicy else {
            return [brokerFinding(.note, "maxmemory-policy is unknown; make sure that it is noeviction")]
        }
        guard policy.hasPrefix("allkeys") else { return [] }

        let isUnlimited = info.maxMemoryBytes == 0
        let when = isUnlimited ? "as soon as a maxmemory is set and reached" : "when memory is low"
        let text = "maxmemory-policy is \(policy), which deletes whole queues \(when); set it to noeviction"
        return [brokerFinding(isUnlimited ? .note : .problem, text)]
    }

    /// A problem if the server is nearly full.
    private static func freeMemory(_ info: RedisBrokerInfo) -> [Finding] {
        guard let limit = info.maxMemoryBytes, limit > 0, let used = info.usedMemoryBytes else { return [] }
        guard Double(used) > nearlyFullShare * Double(limit) else { return [] }

        let text =
            "\(used / 1_000_000) of \(limit / 1_000_000) MB are used, and a full server rejects new tasks; raise "
            + "maxmemory or drain the queues"
        return [brokerFinding(.problem, text)]
    }

    /// Findings about what a crash or a restart of the server would lose.
    private static func persistence(_ info: RedisBrokerInfo, snapshots: String?) -> [Finding] {
        if info.hasFailedToSave {
            let text = "Redis cannot write to its disk, so it may reject tasks (MISCONF); check its log"
            return [brokerFinding(.problem, text)]
        }

        switch info.appendOnlyFile {
        case .enabled:
            return []
        case .disabled:
            return [missingAppendOnlyFile(snapshots: snapshots)]
        case .unknown:
            let text = "persistence is unknown; without an append-only file, a crash loses queued tasks"
            return [brokerFinding(.note, text)]
        }
    }

    /// - Parameter snapshots: The setting `save`, or nil if it is unknown.
    private static func missingAppendOnlyFile(snapshots: String?) -> Finding {
        let fix = "set appendonly yes"
        guard let snapshots else {
            let text = "there is no append-only file and snapshots are unknown, so a crash loses queued tasks; \(fix)"
            return brokerFinding(.note, text)
        }
        if snapshots.isEmpty {
            return brokerFinding(.problem, "Redis saves nothing to disk, so a restart loses all queued tasks; \(fix)")
        }
        let text = "there is no append-only file, so a crash loses the tasks since the last snapshot; \(fix)"
        return brokerFinding(.note, text)
    }
}
