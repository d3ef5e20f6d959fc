import ChardRedis

extension Reencryption {
    /// A key whose values may be encrypted.
    private struct StoredKey {
        /// The Redis types that can hold encrypted values, as `TYPE` names them.
        enum Kind: String {
            case string, hash, list, zset
        }

        let name: String
        let kind: Kind

        /// Returns nil for a key that cannot hold encrypted values. Of lists and sorted sets, only the parts of chords
        /// do, whose keys end in `.j`.
        init?(name: String, type: String?) {
            guard let kind = type.flatMap(Kind.init) else { return nil }
            if kind == .list || kind == .zset, !name.hasSuffix(".j") { return nil }
            self.name = name
            self.kind = kind
        }

        /// The command that returns all values of the key.
        var readCommand: RedisCommand {
            switch kind {
            case .string: RedisCommand("GET", key: name)
            case .hash: RedisCommand("HGETALL", key: name)
            case .list: RedisCommand("LRANGE", key: name, 0, -1)
            case .zset: RedisCommand("ZRANGE", key: name, 0, -1)
            }
        }
    }

    /// Parts of the names of Chard's keys. Other applications may share the server.
    private static let ownNameParts = ["celery-task", "chard", "session:", "agent:"]
    private static let keysPerScan = 200
    /// The cursor with which a scan of Redis starts and ends.
    private static let initialCursor = "0"
    private static let discoveryTimeout = Duration.seconds(10)

    /// Counts the encrypted values on every node of a Redis, and replaces those that have a replacement.
    func scan(_ url: RedisURL) async throws {
        let client = RedisClient(url: url)
        defer { client.close() }
        for (server, _) in try await client.askAll(RedisCommand("PING"), timeout: Self.discoveryTimeout) {
            try await scan(node: server, rewritingWith: client)
        }
    }

    private func scan(node url: RedisURL, rewritingWith client: RedisClient) async throws {
        let node = RedisClient(url: url)
        defer { node.close() }

        var cursor = Self.initialCursor
        repeat {
            let page = try await node.send(RedisCommand("SCAN", cursor, "COUNT", Self.keysPerScan)).array ?? []
            cursor = page.first?.text ?? Self.initialCursor
            let names = (page.last?.array ?? []).compactMap(\.text)
            try await rewrite(names.filter(Self.isOwnKey), with: client)
        } while cursor != Self.initialCursor
    }

    private static func isOwnKey(_ name: String) -> Bool { ownNameParts.contains { name.contains($0) } }

    private func rewrite(_ names: [String], with client: RedisClient) async throws {
        let keys = try await Self.storedKeys(named: names, on: client)
        let contents = try await Self.send(keys.map(\.readCommand), on: client)
        let swaps = zip(keys, contents).flatMap { key, content in swapCommands(for: key, content: content) }
        try await Self.send(swaps, on: client)
    }

    /// Counts the encrypted values of one key, and returns the commands that replace them unless they have changed.
    private func swapCommands(for key: StoredKey, content: RedisValue) -> [RedisCommand] {
        let items = (content.array ?? [content]).compactMap(\.bytes)
        var commands: [RedisCommand] = []
        for (index, old) in items.enumerated() {
            guard let new = countAndReencrypt(old, in: "Redis") else { continue }
            // In the reply for a hash, each value follows the name of its field.
            let position = key.kind == .hash && index > 0 ? items[index - 1] : Array(String(index).utf8)
            commands.append(RedisCommand(evaluateSource: Self.swap, keys: [key.name], arguments: [old, new, position]))
        }
        return commands
    }

    /// Reads the types of keys, and returns those that may hold encrypted values.
    private static func storedKeys(named names: [String], on client: RedisClient) async throws -> [StoredKey] {
        guard !names.isEmpty else { return [] }
        let types = try await client.pipeline(names.map { RedisCommand("TYPE", key: $0) })
        for error in types.compactMap(\.firstError) {
            // A key that this user may not read belongs to another environment.
            let isForeignKey = error.code == "NOPERM" && "\(error)".contains("key")
            guard isForeignKey else { throw RedisError.server(error) }
        }
        return zip(names, types).compactMap { name, type in StoredKey(name: name, type: type.text) }
    }

    /// Sends commands in one pipeline, and throws if any of them fails.
    @discardableResult
    private static func send(_ commands: [RedisCommand], on client: RedisClient) async throws -> [RedisValue] {
        guard !commands.isEmpty else { return [] }
        let replies = try await client.pipeline(commands)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        return replies
    }

    private static let swap = LuaLibrary.standard.script(PackageResources.reencrypt_value_lua)
}
