import ChardRedis
import ChardRedisBroker

/// The part of `chard check` for a Redis broker.
extension SettingsCheck {
    private static let minRedisVersion = 7
    /// The share of `maxmemory` above which a server counts as nearly full.
    private static let nearlyFullShare = 0.9

    /// The reasons why no worker can use the server. If there are any, its queues cannot be read either.
    package static func obstacles(_ server: RedisBrokerFacts, url: RedisURL, keyPrefix: String) -> [Finding] {
        let info = facts(server.info ?? "")
        var texts: [String] = []
        if let version = info["redis_version"], let major = Int(version.prefix { $0 != "." }), major < minRedisVersion {
            texts.append("Redis \(version) is too old for a broker; use Redis 7 or later, or Valkey")
        }
        if info["role"] == "slave" || info["role"] == "replica" {
            let primary = [info["master_host"], info["master_port"]].compactMap { $0 }.joined(separator: ":")
            texts.append("this server is a replica and rejects tasks; use its primary \(primary), or sentinel://")
        }
        if info["cluster_enabled"] == "1", !RedisSlot.hasTag(keyPrefix) {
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
        let info = facts(server.info ?? "")
        let name = info["valkey_version"].map { "Valkey \($0)" } ?? info["redis_version"].map { "Redis \($0)" }
        var findings = [brokerFinding(.ok, "\(url): \(name ?? "Redis"), login accepted")]
        if server.info == nil {
            findings.append(
                brokerFinding(.note, "INFO is not allowed, so the version, memory and persistence are unknown")
            )
        } else {
            findings += brokerMemory(info) + persistence(info, snapshots: server.snapshots)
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

    /// Findings about eviction and free memory. A `volatile-*` policy is harmless, because the keys that hold tasks
    /// never expire.
    private static func brokerMemory(_ info: [String: String]) -> [Finding] {
        var findings: [Finding] = []
        let limit = info["maxmemory"].flatMap(Int.init)
        if let policy = info["maxmemory_policy"], policy.hasPrefix("allkeys") {
            let when = limit == 0 ? "as soon as a maxmemory is set and reached" : "when memory is low"
            let text = "maxmemory-policy is \(policy), which deletes whole queues \(when); set it to noeviction"
            findings.append(brokerFinding(limit == 0 ? .note : .problem, text))
        } else if info["maxmemory_policy"] == nil {
            findings.append(brokerFinding(.note, "maxmemory-policy is unknown; make sure that it is noeviction"))
        }

        if let limit, limit > 0, let used = info["used_memory"].flatMap(Int.init),
            Double(used) > nearlyFullShare * Double(limit)
        {
            let text =
                "\(used / 1_000_000) of \(limit / 1_000_000) MB are used, and a full server rejects new tasks; raise "
                + "maxmemory or drain the queues"
            findings.append(brokerFinding(.problem, text))
        }
        return findings
    }

    /// Findings about what a crash or a restart of the server would lose.
    private static func persistence(_ info: [String: String], snapshots: String?) -> [Finding] {
        if info["rdb_last_bgsave_status"] == "err" || info["aof_last_write_status"] == "err" {
            return [
                brokerFinding(
                    .problem,
                    "Redis cannot write to its disk, so it may reject tasks (MISCONF); check its log"
                )
            ]
        }

        let fix = "set appendonly yes"
        let level: Level
        let text: String
        switch (info["aof_enabled"], snapshots) {
        case ("1", _):
            return []
        case (nil, _):
            level = .note
            text = "persistence is unknown; without an append-only file, a crash loses queued tasks"
        case (_, ""):
            level = .problem
            text = "Redis saves nothing to disk, so a restart loses all queued tasks; \(fix)"
        case (_, nil):
            level = .note
            text = "there is no append-only file and snapshots are unknown, so a crash loses queued tasks; \(fix)"
        default:
            level = .note
            text = "there is no append-only file, so a crash loses the tasks since the last snapshot; \(fix)"
        }
        return [brokerFinding(level, text)]
    }
}
