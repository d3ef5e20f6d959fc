import Testing

@testable import ChardRedis

@Suite(.timeLimit(.minutes(5)))
struct FullServerTests {
    private static let megabyte = 1 << 20

    /// Runs `body` with a client of a server that is full from the start.
    private func withFullServer(_ policy: FullServer.Policy, _ body: (RedisClient) async throws -> Void) async throws {
        try await RedisTestServer.run(["--maxmemory", "1"]) { server in
            var options = RedisClientOptions(whenFull: policy)
            options.baselineKey = "baseline"
            let client = RedisClient(url: server.url, options: options)
            defer { client.close() }
            try await body(client)
        }
    }

    private func isAccepted(_ size: Int, as key: String, by client: RedisClient) async throws -> Bool {
        let replies = try await client.pipeline([RedisCommand("SET", key: key, [UInt8](repeating: 0, count: size))])
        if let error = replies[0].firstError { #expect(error.code == "OOM") }
        return replies[0].firstError == nil
    }

    @Test(arguments: [FullServer.Policy.force, .useReserve])
    func everyKindOfWriteGetsItsUsualReply(policy: FullServer.Policy) async throws {
        try await withFullServer(policy) { client async throws in
            #expect(try await client.send(RedisCommand("SET", key: "a", "1")).text == "OK")
            #expect(try await client.send(RedisCommand("SET", key: "a", "2", "NX")).isNull)

            let pipeline = [RedisCommand("INCR", key: "a"), RedisCommand("ECHO", "x"), RedisCommand("INCR", key: "a")]
            #expect(try await client.pipeline(pipeline) == [.integer(2), .string([120]), .integer(3)])

            let transaction = [RedisCommand("GET", key: "none"), RedisCommand("INCR", key: "a")]
            #expect(try await client.transaction(transaction) == [.null, .integer(4)])
            #expect(try await client.transaction([RedisCommand("INCR", key: "a")]) == [.integer(5)])

            // The server knows the script only in the second call.
            let script = RedisScript("return {redis.call('INCRBY', KEYS[1], ARGV[1]), #KEYS, #ARGV}")
            for sum in [15, 25] {
                let reply = try await client.evaluate(script, keys: ["a"], arguments: [10, ""])
                #expect(reply == .array([.integer(sum), .integer(1), .integer(2)]))
            }

            let push = RedisCommand("LPUSH", key: "a", "x")
            let error = await #expect(throws: RedisError.self) { try await client.send(push) }
            #expect(error?.serverError?.code == "WRONGTYPE")
            #expect(client.fullServer.takeRejection())
            #expect(!client.fullServer.takeRejection())
        }
    }

    @Test func aClientForcesNothingUnlessItIsAskedTo() async throws {
        try await withFullServer(.reject) { client async throws in
            let write = RedisCommand("SET", key: "a", "1")
            await #expect(throws: RedisError.self) { try await client.send(write) }
            await #expect(throws: RedisError.self) { try await client.transaction([write]) }
            #expect(try await client.send(write, whenFull: .force).text == "OK")
        }
    }

    @Test func theReserveEndsButOwnStateStillPasses() async throws {
        try await withFullServer(.useReserve) { client async throws in
            // The first write sets the baseline, and must not count itself.
            #expect(try await !isAccepted(8 * Self.megabyte, as: "large", by: client))

            var accepted = 0
            while accepted < 100, try await isAccepted(Self.megabyte / 4, as: "\(accepted)", by: client) {
                accepted += 1
            }
            #expect((1..<100).contains(accepted))

            #expect(try await client.send(RedisCommand("SET", key: "own", "1"), whenFull: .force).text == "OK")
        }
    }

    @Test func aBatchIsForcedOnlyOnce() async throws {
        try await withFullServer(.force) { client async throws in
            let pairs = (0..<FullServer.maxPairs).flatMap { ["1", "\($0)"] }
            let batch = RedisCommand("ZADD", key: "a", arguments: pairs).bytes + RedisCommand("TTL", key: "a").bytes
            let forced = client.fullServer.forceEach(batch, .force)

            #expect(client.fullServer.forceEach(forced, .force) == forced)
            let replies = try await client.pipeline(encoded: forced, count: 2)
            #expect(replies == [.integer(FullServer.maxPairs), .integer(-1)])
            #expect(!client.fullServer.takeRejection())
        }
    }
}
