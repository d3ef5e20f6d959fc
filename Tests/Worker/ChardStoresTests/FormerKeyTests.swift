import CeleryProtocol
import ChardRedis
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardSettings
@testable import ChardStores

/// The keys of tasks follow the prefix, and those of format 4 are still found.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct FormerKeyTests {
    private let prefix = ServersUnderTest.name() + ":"
    private let id = ServersUnderTest.name()

    private func results(_ prefix: String) throws -> RedisResults {
        var settings = ResultBackendSettings()
        settings.keyPrefix = prefix
        return RedisResults(settings, url: try RedisURL(try #require(ServersUnderTest.redis)))
    }

    private func leases(_ results: RedisResults) -> LeaseStore {
        LeaseStore(client: results.client, results: results.commands, duration: .seconds(60), virtualHost: "/")
    }

    private func checkpoints(_ results: RedisResults) -> CheckpointStore {
        CheckpointStore(client: results.client, results: results.commands, expires: .seconds(60), limit: 100)
    }

    @Test(arguments: [false, true])
    func keysStayWhereTheyWereCreated(besideEarlierWorker: Bool) async throws {
        let first = try results(prefix)
        let later = try results(prefix)
        defer { for one in [first, later] { one.close() } }
        let worker = besideEarlierWorker ? try await first.listener().subscribe(prefix + "chard-revoked") : nil
        let message = MessageIdentity(taskID: id)
        let lease = Lease(taskID: id, retries: 0, queue: "q", fence: 1)
        let body = Lease.Message(properties: [], body: [])
        let writer = CheckpointWriter(fence: 1, leaseKey: leases(first).key(id, 0))
        _ = try await leases(first).take(
            Lease.Request(lease, token: "t", identity: message, message: body, worker: "w")
        )
        try await checkpoints(first).write([7], of: id, by: writer)
        #expect(try await first.countStart("a", of: message).number == 2)
        try await first.markRetried(message)
        worker?.cancel()

        let tag = "{\(prefix)celery-task-meta-\(id)}"
        let names = [
            "chard-checkpoint-\(tag)", "chard-lease-\(tag).0", "chard-retried-\(id).0",
            "chard-starts-\(id).0.\(message.digestText)",
        ]
        let keys = try await first.client.send(RedisCommand("KEYS", "*\(id)*")).array?.compactMap(\.text).sorted()
        #expect(keys == names.map { besideEarlierWorker ? $0 : prefix + $0 })

        #expect(try await leases(later).renew(lease) == .renewed)
        #expect(try await checkpoints(later).read(of: id, by: writer).bytes == [7])
        #expect(try await later.countStart("b", of: message).number == 3)
        #expect(try await later.wasRetried(message))
        try await leases(later).end(lease, success: true)
        await #expect(throws: CheckpointError.self) { try await checkpoints(later).write([8], of: id, by: writer) }
        for key in keys ?? [] { _ = try await first.client.send(RedisCommand("DEL", key: key)) }
    }

    @Test func anotherAppsTaskWithTheSameIDDoesNotCount() async throws {
        let plain = try results("")
        let own = try results(prefix)
        defer { for one in [plain, own] { one.close() } }
        let message = MessageIdentity(taskID: id)
        _ = try await plain.countStart("a", of: message)
        try await plain.markRetried(message)
        #expect(try await own.countStart("b", of: message) == StartCount(number: 2))
        #expect(try await own.wasRetried(message) == false)
    }

    @Test func aRevocationCountsOnlyInItsDatabase() async throws {
        let results = try results(prefix)
        defer { results.close() }
        let store = RevocationStore(results, limit: 10, lifetime: 60)
        let database = results.client.url.database
        func revoked(_ text: String) async throws -> [String] { try await store.news(Array(text.utf8)).ids.map(\.id) }

        #expect(try await revoked(#"{"ids": ["a"], "db": \#(database)}"#) == ["a"])
        #expect(try await revoked(#"{"ids": ["a"], "db": \#(database + 1)}"#).isEmpty)
        // Format 4 does not name the database.
        _ = try await results.client.send(RedisCommand("ZADD", key: prefix + "chard-revoked", "9e9", "here"))
        #expect(try await revoked(#"{"ids": ["elsewhere", "here"]}"#) == ["here"])
        #expect(try await store.news(Array(#"{"stamps": [["h", 1]]}"#.utf8)).stamps.isEmpty)
        _ = try await results.client.send(RedisCommand("DEL", key: prefix + "chard-revoked"))
    }
}
