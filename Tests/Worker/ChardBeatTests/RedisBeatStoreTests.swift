import CeleryProtocol
import ChardRedis
import ChardTestSettings
@testable import ChardSettings
import Testing

@testable import ChardBeat
@testable import ChardClient
@testable import ChardConfig

/// Last runs on a real Redis that forgets them.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct RedisBeatStoreTests {
    private let prefix = ServersUnderTest.name() + ":"

    private func lease(_ fence: Int) -> LeaderLease {
        LeaderLease(token: "t\(fence)", fence: fence, validUntil: .now + .seconds(60))
    }

    @Test func whatARedisForgetsItsWriterKnows() async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let client = results.client
        let store = RedisBeatStore(client: client, prefix: prefix)
        let times = (1...3).map { Timestamp(microsecondsSince1970: $0 * 1_000_000) }
        func forgetAll() async throws {
            for key in ["leader", "last", "pending", "begun"] {
                _ = try await client.send(RedisCommand("DEL", key: client.url.together(prefix) + key))
            }
        }

        #expect(try await store.begin(lease(1)) == BeatMemory())
        try await store.reset("read", to: times[0], fingerprint: "r", lease: lease(1))
        #expect(try await store.claim("sent", at: times[1], fingerprint: "s", lease: lease(1)))
        try await store.confirm("sent", at: times[1])
        #expect(try await store.claim("begun", at: times[2], fingerprint: "b", lease: lease(1)))
        try await forgetAll()
        await #expect(throws: BeatError.self) {
            try await store.claim("sent", at: times[2], fingerprint: "s", lease: lease(1))
        }

        let known = try await store.begin(lease(2))
        #expect(known.last.mapValues(\.time) == ["read": times[0], "sent": times[1], "begun": times[2]])
        #expect(known.pending == ["begun": times[2]])
        #expect(try await RedisBeatStore(client: client, prefix: prefix).memory() == known)

        let begun: [String: Timestamp?] = ["read": nil, "sent": times[1], "begun": times[2]]
        #expect(known.begun == begun)

        // One that has only read it knows it as well.
        let reader = RedisBeatStore(client: client, prefix: prefix)
        _ = try await reader.begin(lease(3))
        try await forgetAll()
        #expect(try await reader.begin(lease(4)).last == known.last)
        try await forgetAll()
    }

    /// What versions up to ec35ae0 stored does not tell whether there ever was a run; a changed schedule forgets none.
    @Test func aLastRunIsOneThatWas() async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let store = RedisBeatStore(client: results.client, prefix: prefix)
        let times = (1...3).map { Timestamp(microsecondsSince1970: $0 * 1_000_000) }
        let key = results.client.url.together(prefix) + "last"
        _ = try await results.client.send(RedisCommand("HSET", key: key, "old", "1000000 o"))
        #expect(try await store.begin(lease(1)).begun.isEmpty)
        try await store.reset("new", to: times[1], fingerprint: "n", lease: lease(1))
        try await store.reset("old", to: times[1], fingerprint: "changed", lease: lease(1))
        let begun: [String: Timestamp?] = ["new": nil, "old": times[0]]
        #expect(try await store.memory().begun == begun)
        #expect(try await store.claim("new", at: times[2], fingerprint: "n", lease: lease(1)))
        #expect(try await store.memory().begun["new"] == times[2])
        _ = try await results.client.send(RedisCommand("DEL", key: key))
    }
}
