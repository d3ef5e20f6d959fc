import ChardIO

extension RedisClient {
    /// Whether the user may run a command with one key or channel; true if the server cannot say. Unlike an attempt,
    /// this adds nothing to the server's ACL log.
    package func permits(_ command: String, _ name: String, timeout: Duration? = nil) async throws(RedisError) -> Bool {
        let question = RedisCommand(evaluateSource: .permits, keys: [], arguments: [command, name])
        return try await pipeline([question], timeout: timeout).first?.integer != 0
    }

    /// Those of the commands that the user may not run. Each is a name followed by its arguments.
    package func denied(among commands: [[String]], timeout: Duration) async throws(RedisError) -> [[String]] {
        let questions = commands.map { RedisCommand(evaluateSource: .permits, keys: [], arguments: $0) }
        let replies = try await pipeline(questions, timeout: timeout)
        // A single error is about its command, but a server that is busy or loading rejects every question.
        if replies.allSatisfy({ $0.integer == nil }), let error = replies.first?.firstError { throw .server(error) }
        return zip(commands, replies).filter { $0.1.integer == 0 }.map { $0.0 }
    }

    /// Asks the primaries and the replicas of a cluster, because a subscriber may be connected to any of them.
    func askReachableNodes(
        _ command: RedisCommand,
        timeout: Duration
    ) async throws(RedisError) -> [RedisValue] {
        let entries = try await pipeline([RedisCommand("CLUSTER", "SLOTS")]).first?.array ?? []
        // Each entry is a range of slots followed by its nodes. One entry for each node lists the replicas too.
        let entriesByNode = entries.compactMap(\.array).flatMap { fields in
            fields.dropFirst(2).map { RedisValue.array([fields[0], fields[1], $0]) }
        }
        let seed = url.servers.first ?? ServerAddress("localhost", 6379)
        let ranges = RedisSlotRange.list(.array(entriesByNode), from: seed) ?? []

        var replies: [RedisValue] = []
        for node in Set(ranges.map(\.node)) {
            var server = url
            server.endpoint = .tcp(host: node.host, port: node.port)
            let client = RedisClient(url: server)
            defer { client.close() }
            if let reply = try? await client.send(command, timeout: timeout) { replies.append(reply) }
        }
        return replies
    }
}
