import ChardIO

extension RedisClient {
    /// Asks every server that keys are written to: the one there is, or all primaries of a cluster.
    ///
    /// - Returns: Each with its answer.
    package func askAll(
        _ command: RedisCommand,
        timeout: Duration
    ) async throws(RedisError) -> [(server: RedisURL, answer: RedisValue)] {
        guard url.isCluster else { return [(url, try await send(command, timeout: timeout))] }
        let slots = try await send(RedisCommand("CLUSTER", "SLOTS"), timeout: timeout)
        let known = url.servers.first ?? ServerAddress("localhost", 6379)
        let nodes = Set((RedisSlotRange.list(slots, from: known) ?? []).map(\.node))
        var answers: [(server: RedisURL, answer: RedisValue)] = []
        for node in nodes.sorted(by: { "\($0)" < "\($1)" }) {
            var server = url
            server.endpoint = .tcp(host: node.host, port: node.port)
            let client = RedisClient(url: server)
            defer { client.close() }
            answers.append((server, try await client.send(command, timeout: timeout)))
        }
        return answers
    }
}
