import ChardRedis

extension BrokerError {
    package init(_ error: RedisError, attempt: String) {
        switch error {
        case .notConnected(_, let reason): self.init(.unreachable, attempt: attempt, reason: reason)
        case .lost(_, let reason), .protocolError(_, let reason):
            self.init(kind: .unavailable, attempt: attempt, reason: reason)
        case .authenticationRefused(_, let message):
            let reason = "Redis rejected the login (\(message)); check the user and password in the broker's URL"
            self.init(kind: .loginRefused, attempt: attempt, reason: reason)
        default: self.init(kind: .unavailable, attempt: attempt, reason: error.description)
        }
    }

    /// Some versions wrap the error of a script's command in one of their own, so the code may be anywhere in the line.
    init(redisReply line: String, attempt: String) {
        let text = line.firstRange(of: " script: ").map { String(line[..<$0.lowerBound]) } ?? line
        func has(_ words: String...) -> Bool { words.contains { line.contains($0) } }
        let (kind, advice): (Kind, String) =
            if has("OOM ") {
                (.blocked, "free memory in Redis or raise its maxmemory")
            } else if has("MISCONF ") {
                (.blocked, "Redis cannot save to disk; check its log")
            } else if has("NOREPLICAS ") {
                (.blocked, "too few replicas are connected")
            } else if has("NOPERM ", "ACL failure", "executing the script can't") {
                (.denied, "grant the Redis user the missing permission, see `chard check`")
            } else if has("CROSSSLOT ", "MOVED ", "non local key", "same slot") {
                (.invalid, "in a Redis Cluster, the key prefix needs a hash tag such as {celery}, and the URL its node")
            } else if has("undeclared key") {
                (.invalid, "Chard's scripts compute their keys; start Dragonfly with " + Self.dragonflyFlag)
            } else if has("READONLY ") {
                (.unavailable, "the server is a replica")
            } else if has("WRONGTYPE ") {
                (.refused, "another program uses one of the queue's keys; rename the queue or delete the key")
            } else if has("unknown command") {
                (.invalid, "Chard needs Redis 7 or Valkey with Lua scripts")
            } else {
                (.unavailable, "")
            }
        self.init(kind: kind, attempt: attempt, reason: advice.isEmpty ? text : "\(text); \(advice)")
    }

    private static let dragonflyFlag = "--default_lua_flags=allow-undeclared-keys"

    static let leaseEnded = BrokerError(
        kind: .unavailable,
        attempt: "keeping messages in Redis",
        reason:
            "the lease has ended, because this process was silent for broker.redis.lease or the server lost its data"
    )

    /// The lease's session is about to restore it, or to find that its messages are back in their queues.
    static let leaseMissing = BrokerError(kind: .refused, attempt: "moving a message", reason: "its lease has ended")

    static func formerMaster(_ url: BrokerURL) -> BrokerError {
        BrokerError(kind: .unavailable, attempt: "talking to \(url)", reason: "the sentinels have chosen a new master")
    }

    static func missingQueue(_ queue: String, attempt: String) -> BrokerError {
        BrokerError(kind: .notFound, attempt: attempt, reason: "no queue '\(queue)'")
    }
}
