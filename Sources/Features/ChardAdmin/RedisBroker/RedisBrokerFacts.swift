import ChardRedis
import ChardRedisBroker

/// What a Redis broker reports about itself and its user. Reading it changes nothing.
package struct RedisBrokerFacts: Sendable {
    package struct WrongKey: Sendable {
        let key: RedisBrokerUsage.Key
        let type: String
    }

    /// The reply to `INFO`, or nil if the user may not ask for it.
    var info: String?
    /// The setting `save`. Nil if it is unknown, because managed servers often disable `CONFIG`.
    var snapshots: String?
    /// Why a script cannot run.
    var scriptError: String?
    /// Whether Redis can tell idle workers about new messages.
    var canWake = true
    /// Such as `command LPUSH` or `key unacked`.
    var missing: [String] = []
    /// Those of `ROLE` and `WAIT` that are missing.
    var missingForReplicas: [String] = []
    var wrongKeys: [WrongKey] = []
    /// The messages in holding queues and turn queues.
    var parked = 0

    private static let timeout = Duration.seconds(5)

    init(info: String?) { self.info = info }

    package init(_ url: RedisURL, _ configuration: WorkerConfiguration) async throws(RedisError) {
        let client = RedisClient(url: url)
        let usage = RedisBrokerUsage(configuration)
        defer { client.close() }
        let first = [RedisCommand("INFO"), RedisCommand("EVAL", "return 1", 0), RedisCommand("CLIENT", "ID")]
        let replies = try await client.pipeline(first, timeout: Self.timeout)
        self.init(info: replies[0].text)
        scriptError = replies[1].firstError?.description
        if info?.contains("aof_enabled:0") == true {
            let reply = try await client.pipeline([RedisCommand("CONFIG", "GET", "save")], timeout: Self.timeout)
            snapshots = reply.first?.array?.last?.text
        }
        canWake = try await Self.isTracking(client, id: replies[2].integer)
        if scriptError == nil { try await readPermissions(client, usage) }
        try await readKeys(client, usage)
    }

    /// Whether a key of the queue has the wrong type, so that the queue cannot be read.
    package func isUnusable(_ queue: String) -> Bool { wrongKeys.contains { $0.key.queue == queue } }

    private static func isTracking(_ client: RedisClient, id: Int?) async throws(RedisError) -> Bool {
        guard let id else { return false }
        let commands = [
            RedisCommand("CLIENT", "TRACKING", "ON", "REDIRECT", id, "OPTIN"), RedisCommand("CLIENT", "CACHING", "YES"),
            RedisCommand("CLIENT", "TRACKING", "OFF"),
        ]
        return try await client.pipeline(commands, timeout: timeout).allSatisfy { $0.text == "OK" }
    }

    private mutating func readPermissions(_ client: RedisClient, _ usage: RedisBrokerUsage) async throws(RedisError) {
        /// A command that is renamed or disabled is an error, and counts as denied.
        func denied(_ calls: [[String]]) async throws(RedisError) -> [[String]] {
            let script = "return (not redis.acl_check_cmd or redis.acl_check_cmd(unpack(ARGV))) and 1 or 0"
            let commands = calls.map { RedisCommand("EVAL", arguments: [script, "0"] + $0) }
            let replies = try await client.pipeline(commands, timeout: Self.timeout)
            return zip(calls, replies).filter { $1.integer != 1 }.map(\.0)
        }
        // Redis does not say whether it denies the command or the key. If it denies all commands, it is the key.
        let keyed = usage.commands.filter { $0.contains(usage.sampleKey) }
        var commands = try await denied(usage.commands)
        if keyed.allSatisfy(commands.contains) { commands.removeAll(where: keyed.contains) }
        missing = commands.map { "command \($0[0])" }
        if !commands.contains(where: { $0[0] == "SMOVE" }) {
            let keys = try await denied(usage.keys.map { ["SMOVE", $0.name, $0.name, ""] }).map { $0[1] }
            // A rule for the shortest name, with a star, covers the others.
            missing += keys.filter { key in !keys.contains { $0 != key && key.utf8.starts(with: $0.utf8) } }
                .map { "keys \(Self.readable($0))*" }
        }
        missing += try await denied(usage.broadcasts).map { "\($0[0]) on channel \($0[1])" }
        missingForReplicas = try await denied([["ROLE"], ["WAIT", "0", "0"]]).map { $0[0] }
        let waking = [["SUBSCRIBE", "__redis__:invalidate", usage.wakeChannel], ["PUBLISH", usage.wakeChannel, ""]]
        if try await !denied(waking).isEmpty { canWake = false }
    }

    private mutating func readKeys(_ client: RedisClient, _ usage: RedisBrokerUsage) async throws(RedisError) {
        let keys = usage.keys
        let commands = keys.map { RedisCommand("TYPE", $0.name) } + [RedisCommand("HKEYS", usage.queuesKey)]
        let replies = try await client.pipeline(commands, timeout: Self.timeout)
        for (key, reply) in zip(keys, replies) {
            guard let type = reply.text, type != "none", type != key.type else { continue }
            wrongKeys.append(WrongKey(key: key, type: type))
        }
        let prefixes = [ParkedMessage.holdingQueuePrefix, ParkedMessage.turns(of: "")]
        let holding = (replies.last?.array ?? []).compactMap(\.text).filter { prefixes.contains(where: $0.hasPrefix) }
        let lengths = holding.flatMap(usage.lists).map { RedisCommand("LLEN", $0) }
        parked = try await client.pipeline(lengths, timeout: Self.timeout).reduce(0) { $0 + ($1.integer ?? 0) }
    }

    /// With control characters as `redis-cli` writes them. kombu's separator consists of two.
    static func readable(_ key: String) -> String {
        key.unicodeScalars.map { scalar in
            scalar.value < 32 ? "\\x\(scalar.value < 16 ? "0" : "")\(String(scalar.value, radix: 16))" : String(scalar)
        }.joined()
    }
}

extension RedisError {
    /// The same failure with advice about the broker. Its own description refers to the result backend.
    package func ofBroker(at url: RedisURL) -> BrokerError { BrokerError(self, attempt: "connecting to \(url)") }
}
