import ChardRedis
import ChardRedisBroker

/// What a Redis broker reports about itself and its user. Reading it changes nothing.
package struct RedisBrokerFacts: Sendable {
    /// A key that the broker needs, but that holds another type of value.
    package struct WrongKey: Sendable {
        let key: RedisBrokerUsage.Key
        let type: String
    }

    /// A command with its arguments, whose permission is tested without running it.
    private struct Call: Equatable {
        let words: [String]

        init(_ words: [String]) { self.words = words }

        var command: String { words[0] }
        /// The key or the channel.
        var target: String { words[1] }
    }

    /// The reply to `INFO`, or nil if the user may not ask for it.
    var info: String?
    /// The setting `save`. It is nil if it is unknown, because managed servers often disable `CONFIG`.
    var snapshots: String?
    /// Why a script cannot run.
    var scriptError: String?
    /// Whether Redis can notify idle workers of new messages.
    var canWake = true
    /// The permissions that the user lacks, such as `command LPUSH` or `keys unacked*`.
    var missing: [String] = []
    /// Which of `ROLE` and `WAIT` the user may not run.
    var missingForReplicas: [String] = []
    var wrongKeys: [WrongKey] = []
    /// The messages in holding queues and turn queues.
    var parked = 0

    private static let timeout = Duration.seconds(5)

    init(info: String?) { self.info = info }

    /// Connects to the broker and reads the facts.
    package init(_ url: RedisURL, _ configuration: WorkerConfiguration) async throws(RedisError) {
        let client = RedisClient(url: url)
        let usage = RedisBrokerUsage(configuration)
        defer { client.close() }

        let commands = [RedisCommand("INFO"), RedisCommand("EVAL", "return 1", 0), RedisCommand("CLIENT", "ID")]
        let replies = try await client.pipeline(commands, timeout: Self.timeout)
        self.init(info: replies[0].text)
        scriptError = replies[1].firstError?.description
        let connectionID = replies[2].integer

        if let info, info.contains("aof_enabled:0") {
            let reply = try await client.pipeline([RedisCommand("CONFIG", "GET", "save")], timeout: Self.timeout)
            snapshots = reply.first?.array?.last?.text
        }
        canWake = try await Self.tryTracking(on: client, connectionID: connectionID)
        if scriptError == nil { try await readPermissions(for: usage, on: client) }
        try await readKeys(for: usage, on: client)
    }

    /// Whether a key of the queue has the wrong type, so that the queue cannot be read.
    package func isUnusable(_ queue: String) -> Bool { wrongKeys.contains { $0.key.queue == queue } }

    /// Switches client tracking on and off again for this connection, and returns whether that has worked.
    private static func tryTracking(on client: RedisClient, connectionID: Int?) async throws(RedisError) -> Bool {
        guard let connectionID else { return false }
        let commands = [
            RedisCommand("CLIENT", "TRACKING", "ON", "REDIRECT", connectionID, "OPTIN"),
            RedisCommand("CLIENT", "CACHING", "YES"),
            RedisCommand("CLIENT", "TRACKING", "OFF"),
        ]
        return try await client.pipeline(commands, timeout: timeout).allSatisfy { $0.text == "OK" }
    }

    /// The calls that the user may not make. A command that is renamed or disabled is an error, and counts as denied.
    private static func denied(_ calls: [[String]], on client: RedisClient) async throws(RedisError) -> [Call] {
        let script = RedisScript.permits.source
        let commands = calls.map { RedisCommand("EVAL", arguments: [script, "0"] + $0) }
        let replies = try await client.pipeline(commands, timeout: timeout)
        return zip(calls, replies).compactMap { call, reply in reply.integer == 1 ? nil : Call(call) }
    }

    private mutating func readPermissions(
        for usage: RedisBrokerUsage,
        on client: RedisClient
    ) async throws(RedisError) {
        let commands = try await Self.deniedCommands(of: usage, on: client)
        missing = commands.map { "command \($0)" }

        // The keys are tested with SMOVE, which needs to read and write them.
        if !commands.contains("SMOVE") {
            let moves = usage.keys.map { ["SMOVE", $0.name, $0.name, ""] }
            let keys = try await Self.denied(moves, on: client).map(\.target)
            missing += Self.shortestPrefixes(of: keys).map { "keys \(Self.readable($0))*" }
        }

        missing += try await Self.denied(usage.broadcasts, on: client).map { "\($0.command) on channel \($0.target)" }
        missingForReplicas = try await Self.denied([["ROLE"], ["WAIT", "0", "0"]], on: client).map(\.command)

        let waking = [["SUBSCRIBE", "__redis__:invalidate", usage.wakeChannel], ["PUBLISH", usage.wakeChannel, ""]]
        if try await !Self.denied(waking, on: client).isEmpty { canWake = false }
    }

    /// The names of the commands that the user may not run on any key.
    private static func deniedCommands(
        of usage: RedisBrokerUsage,
        on client: RedisClient
    ) async throws(RedisError) -> [String] {
        var calls = try await denied(usage.commands, on: client)

        // Redis does not say whether it denies the command or the key. If it denies all commands, it is the key.
        let callsWithKey = usage.commands.filter { $0.contains(usage.sampleKey) }.map(Call.init)
        if callsWithKey.allSatisfy(calls.contains) { calls.removeAll(where: callsWithKey.contains) }
        return calls.map(\.command)
    }

    /// The keys that do not start with another one. A rule for such a key, with a star, covers the longer ones.
    private static func shortestPrefixes(of keys: [String]) -> [String] {
        keys.filter { key in
            !keys.contains { other in other != key && key.utf8.starts(with: other.utf8) }
        }
    }

    /// Finds the keys of the wrong type, and counts the parked messages.
    private mutating func readKeys(for usage: RedisBrokerUsage, on client: RedisClient) async throws(RedisError) {
        let keys = usage.keys
        let commands = keys.map { RedisCommand("TYPE", $0.name) } + [RedisCommand("HKEYS", usage.queuesKey)]
        let replies = try await client.pipeline(commands, timeout: Self.timeout)
        for (key, reply) in zip(keys, replies) {
            guard let type = reply.text, type != "none", type != key.type else { continue }
            wrongKeys.append(WrongKey(key: key, type: type))
        }

        let prefixes = [ParkedMessage.holdingQueuePrefix, ParkedMessage.turns(of: "")]
        let queues = (replies.last?.array ?? []).compactMap(\.text)
        let holding = queues.filter { queue in prefixes.contains(where: queue.hasPrefix) }
        let lengths = holding.flatMap(usage.lists).map { RedisCommand("LLEN", $0) }
        parked = try await client.pipeline(lengths, timeout: Self.timeout).reduce(0) { $0 + ($1.integer ?? 0) }
    }

    /// A key with its control characters escaped as `redis-cli` writes them. kombu's separator consists of two of them.
    static func readable(_ key: String) -> String {
        let characters = key.unicodeScalars.map { scalar -> String in
            guard scalar < " " else { return String(scalar) }
            let padding = scalar.value < 16 ? "0" : ""
            return "\\x\(padding)\(String(scalar.value, radix: 16))"
        }
        return characters.joined()
    }
}

extension RedisError {
    /// The same failure with advice about the broker. Its own description refers to the result backend.
    package func ofBroker(at url: RedisURL) -> BrokerError { BrokerError(self, attempt: "connecting to \(url)") }
}
