import Foundation
import Testing

@testable import ChardRedis

/// A client of a real cluster: to its callers it is one Redis.
@Suite(.enabled(if: RedisClusterUnderTest.text != nil, RedisClusterUnderTest.reason), .timeLimit(.minutes(5)))
struct RedisClusterClientTests {
    private func client(_ body: (RedisClient) async throws -> Void) async throws {
        try await RedisUnderTest.client(RedisClusterUnderTest.url) { try await body($0) }
    }

    @Test func aPipelineOverAllNodesKeepsItsOrder() async throws {
        try await client { client async throws in
            let keys = (0..<1_000).map { RedisUnderTest.key("\($0)") }
            _ = try await client.pipeline(keys.enumerated().map { RedisCommand("SET", key: $1, $0, "EX", 60) })
            let values = try await client.pipeline(keys.map { RedisCommand("GET", key: $0) } + [RedisCommand("PING")])
            #expect(values.dropLast().map(\.text) == (0..<1_000).map { "\($0)" })
            #expect(values.last?.text == "PONG")
        }
    }

    @Test func transactionsAndScriptsUseKeysOfOneSlot() async throws {
        let script = RedisScript("return redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])")
        try await client { client async throws in
            for _ in 0..<10 {
                let tag = "{\(RedisUnderTest.key())}"
                let sum = try await client.evaluate(script, keys: [tag + "a", tag + "b"])
                #expect(sum.integer == 2)
                let values = try await client.transaction([
                    RedisCommand("INCR", key: tag + "a"), RedisCommand("DEL", keys: [tag + "a", tag + "b"]),
                ])
                #expect(values == [.integer(2), .integer(2)])
            }
            let error = await #expect(throws: RedisError.self) {
                try await client.evaluate(script, keys: ["foo", "bar"])
            }
            #expect(error?.serverError?.code == "CROSSSLOT")
        }
    }

    /// Each key's news is published at the key's own node, and heard at any.
    @Test func listenersHearOfAllNodes() async throws {
        let subscriber = RedisSubscriber(url: try RedisClusterUnderTest.url)
        defer { subscriber.close() }
        try await client { client async throws in
            for _ in 0..<10 {
                let channel = RedisUnderTest.key()
                let subscription = try await subscriber.subscribe(channel)
                _ = try await client.send(RedisCommand("PUBLISH", key: channel, "x"))
                var events = subscription.events.makeAsyncIterator()
                #expect(await events.next() == .message([120]))
            }
        }
    }

    @Test func everyPrimaryIsAsked() async throws {
        try await client { client async throws in
            let answers = try await client.askAll(RedisCommand("INFO", "replication"), timeout: .seconds(10))
            #expect(answers.count == 3)
            #expect(answers.allSatisfy { $0.answer.text?.contains("role:master") == true })
        }
    }

    /// A server that is no part of a cluster: the reason says so, instead of a wait without end.
    @Test(.disabled(if: RedisUnderTest.isMissing, RedisUnderTest.reason))
    func aSingleRedisIsNoCluster() async throws {
        var url = try RedisUnderTest.url
        url.endpoint = .cluster(url.servers)
        try await RedisUnderTest.client(url, timeout: .seconds(2)) { client async throws in
            let error = await #expect(throws: RedisError.self) { try await client.send(RedisCommand("PING")) }
            #expect(error?.description.contains("cluster support disabled") == true)
        }
    }
}

/// The cluster that the test run was given.
enum RedisClusterUnderTest {
    static let text = ProcessInfo.processInfo.environment["CHARD_TEST_REDIS_CLUSTER"]
    static let reason: Comment = "CHARD_TEST_REDIS_CLUSTER is not set; `make test-all` starts a cluster and sets it"

    static var url: RedisURL {
        get throws { try RedisURL(try #require(text)) }
    }
}
