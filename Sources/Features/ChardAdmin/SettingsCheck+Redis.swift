import ChardRedis

extension SettingsCheck {
    /// A Redis server by its answer to `INFO`.
    ///
    /// Results must outlive their waiters: a server that evicts keys, or that is a replica, loses or refuses them.
    package static func redis(info: String, expires: Duration?, subject: String = "result backend") -> [Finding] {
        let facts = facts(info)
        var findings: [Finding] = []
        let version = facts["redis_version"] ?? "unknown"
        if let major = Int(version.prefix { $0 != "." }), major < 5 {
            findings.append(Finding(.problem, subject, "Redis \(version) is too old; Chard needs 5 or later"))
        }
        if facts["role"] == "slave" || facts["role"] == "replica" {
            let master = [facts["master_host"], facts["master_port"]].compactMap { $0 }.joined(separator: ":")
            findings.append(
                Finding(
                    .problem,
                    subject,
                    "this server is a replica and cannot store results; use its primary \(master)"
                )
            )
        }
        if facts["loading"] == "1" {
            findings.append(Finding(.problem, subject, "Redis is still loading its data; try again later"))
        }
        if facts["rdb_last_bgsave_status"] == "err" {
            findings.append(
                Finding(
                    .problem,
                    subject,
                    "the last snapshot failed, so Redis may reject writes (MISCONF); check its disk and log"
                )
            )
        }
        findings += memory(facts, subject)
        if expires == nil {
            findings.append(
                Finding(.note, subject, "results never expire (expires: none); memory grows with every task")
            )
        }
        let isWrong = findings.contains { $0.level == .problem }
        return isWrong ? findings : [Finding(.ok, subject, "Redis \(version) is available")] + findings
    }

    /// A Redis Cluster by its answer to `CLUSTER INFO`, and by whether clients find results there that know no
    /// clusters.
    package static func redisCluster(info: String, keyPrefix: String) -> [Finding] {
        let facts = facts(info)
        let subject = "result backend"
        guard facts["cluster_state"] == "ok" else {
            let served = facts["cluster_slots_ok"] ?? "0"
            let reason =
                "the Redis Cluster is down: \(served) of \(RedisSlot.count) slots have a node; see redis-cli --cluster check"
            return [Finding(.problem, subject, reason)]
        }
        guard RedisSlot.hasTag(keyPrefix) else {
            let advice =
                """
                results are spread over all nodes, so Celery clients cannot find them (Celery does not support Redis \
                Cluster); to fix this, set key_prefix and Celery's global_keyprefix to a hash tag such as {chard}
                """
            return [Finding(.note, subject, advice)]
        }
        let slot = RedisSlot.of(keyPrefix)
        return [Finding(.note, subject, "all results are in slot \(slot), because key_prefix is \(keyPrefix)")]
    }

    private static func memory(_ facts: [String: String], _ subject: String) -> [Finding] {
        guard let limit = facts["maxmemory"].flatMap(Int.init), limit > 0 else { return [] }
        var findings: [Finding] = []
        let policy = facts["maxmemory_policy"] ?? "noeviction"
        if policy != "noeviction" {
            findings.append(
                Finding(
                    .problem,
                    subject,
                    "maxmemory-policy is \(policy), which evicts unread results when memory is low; set "
                        + "it to noeviction"
                )
            )
        }
        if let used = facts["used_memory"].flatMap(Int.init), Double(used) > 0.9 * Double(limit) {
            findings.append(
                Finding(
                    .problem,
                    subject,
                    "\(used / 1_000_000) of \(limit / 1_000_000) MB are used; raise maxmemory or let results "
                        + "expire sooner"
                )
            )
        }
        return findings
    }

    static func facts(_ info: String) -> [String: String] {
        var facts: [String: String] = [:]
        for line in info.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            guard let colon = line.firstIndex(of: ":") else { continue }
            facts[String(line[..<colon])] = String(line[line.index(after: colon)...])
        }
        return facts
    }
}
