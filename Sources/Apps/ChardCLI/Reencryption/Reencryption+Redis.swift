import ChardRedis

extension Reencryption {
    /// Parts of the names of Chard's keys. Other applications may share the server.
    private static let names = ["celery-task", "chard", "session:", "agent:"]

    func scan(_ url: RedisURL) async throws {
        let client = RedisClient(url: url)
        defer { client.close() }
        for (server, _) in try await client.askAll(RedisCommand("PING"), timeout: .seconds(10)) {
            let node = RedisClient(url: server)
            defer { node.close() }
            var cursor = "0"
            repeat {
                let page = try await node.send(RedisCommand("SCAN", cursor, "COUNT", 200)).array ?? []
                cursor = page.first?.text ?? "0"
                let keys = (page.last?.array ?? []).compactMap(\.text).filter { key in
                    Self.names.contains { key.contains($0) }
                }
                try await rewrite(keys, client)
            } while cursor != "0"
        }
    }

    private func rewrite(_ keys: [String], _ client: RedisClient) async throws {
        guard !keys.isEmpty else { return }
        let types = try await Self.replies(to: keys.map { RedisCommand("TYPE", key: $0) }, client)
        let reads = zip(keys, types).compactMap { key, type in Self.read(key, type.text).map { (key: key, command: $0) }
        }
        var swaps: [RedisCommand] = []
        for (read, reply) in zip(reads, try await Self.replies(to: reads.map(\.command), client)) {
            let items = (reply.array ?? [reply]).compactMap(\.bytes)
            for (place, old) in items.enumerated() {
                guard let new = replacement(for: old, in: "Redis") else { continue }
                let isField = read.command.name == "HGETALL" && place > 0
                let position = isField ? items[place - 1] : Array(String(place).utf8)
                swaps.append(
                    RedisCommand(evaluateSource: Self.swap, keys: [read.key], arguments: [old, new, position])
                )
            }
        }
        _ = try await Self.replies(to: swaps, client)
    }

    /// A key that this user may not read belongs to another environment.
    private static func replies(to commands: [RedisCommand], _ client: RedisClient) async throws -> [RedisValue] {
        guard !commands.isEmpty else { return [] }
        let replies = try await client.pipeline(commands)
        for error in replies.compactMap(\.firstError) {
            let isForeign = commands[0].name == "TYPE" && error.code == "NOPERM" && "\(error)".contains("key")
            guard isForeign else { throw RedisError.server(error) }
        }
        return replies
    }

    private static func read(_ key: String, _ type: String?) -> RedisCommand? {
        switch type {
        case "string": RedisCommand("GET", key: key)
        case "hash": RedisCommand("HGETALL", key: key)
        case "list" where key.hasSuffix(".j"): RedisCommand("LRANGE", key: key, 0, -1)
        case "zset" where key.hasSuffix(".j"): RedisCommand("ZRANGE", key: key, 0, -1)
        default: nil
        }
    }

    private static let swap = LuaLibrary.standard.script(PackageResources.reencrypt_value_lua)
}
