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
        guard let (kind, advice) = Self.diagnose(line) else {
            self = BrokerError(kind: .unavailable, attempt: attempt, reason: text)
            return
        }
        self = BrokerError(kind: kind, attempt: attempt, reason: "\(text); \(advice)").affectingAllMessages
    }

    /// The kind of an error that Redis is known to report, and what the operator can do about it.
    private static func diagnose(_ line: String) -> (kind: Kind, advice: String)? {
        func mentions(_ words: String...) -> Bool { words.contains { line.contains($0) } }

        if mentions("OOM ") {
            return (.blocked, "free memory in Redis or raise its maxmemory")
        }
        if mentions("MISCONF ") {
            return (.blocked, "Redis cannot save to disk; check its log")
        }
        if mentions("NOREPLICAS ") {
            return (.blocked, "too few replicas are connected")
        }
        if mentions("NOPERM ", "ACL failure", "executing the script can't") {
            return (.denied, "grant the Redis user the missing permission, see `chard check`")
        }
        if mentions("CROSSSLOT ", "MOVED ", "non local key", "same slot") {
            return (
                .invalid, "in a Redis Cluster, the key prefix needs a hash tag such as {celery}, and the URL its node"
            )
        }
        if mentions("undeclared key") {
            return (.invalid, "Chard's scripts compute their keys; start Dragonfly with " + dragonflyFlag)
        }
        if mentions("READONLY ") {
            return (.unavailable, "the server is a replica")
        }
        if mentions("WRONGTYPE ") {
            return (.refused, "another program uses one of the queue's keys; rename the queue or delete the key")
        }
        if mentions("unknown command") {
            return (.invalid, "Chard needs Redis 7 or Valkey with Lua scripts")
        }
        return nil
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
        .affectingAllMessages

    static func formerMaster(_ url: BrokerURL) -> BrokerError {
        BrokerError(kind: .unavailable, attempt: "talking to \(url)", reason: "the sentinels have chosen a new master")
    }

    static func missingQueue(_ queue: String, attempt: String) -> BrokerError {
        BrokerError(kind: .notFound, attempt: attempt, reason: "no queue '\(queue)'")
    }
}
