import ChardRedis
import Logging
import Testing

@testable import ChardState

/// Several apps on one Redis, with the data and the workers of format 4.
@Suite(.enabled(if: RedisServerProcess.isInstalled, RedisServerProcess.reason), .timeLimit(.minutes(5)))
struct AppSeparationTests {
    private static let oldDocument = "17 plain 0123456789abcdef\nold"

    private func app(_ prefix: String, _ url: RedisURL) -> StateStore {
        var options = StateOptions()
        options.namespace = RedisNamespace(keyPrefix: prefix)
        return StateStore(url: url, options: options, node: "test", logger: Logger(label: "test"))
    }

    private func keys(_ client: RedisClient) async throws -> [String] {
        (try await client.send(RedisCommand("KEYS", "*")).array ?? []).compactMap(\.text).sorted()
    }

    /// Writes each kind of state under the name `x`.
    private func fill(_ store: StateStore) async throws {
        try await store.sessions.create("x", .text("1"))
        try await store.agents.createMany([(name: "x", data: .text("1"))])
        try await store.models.store("x", .text("1"))
        try store.metrics.increment(service: "x", metric: "x")
        try await store.metrics.close()
    }

    private func count(_ store: StateStore) async throws -> Int {
        try await store.metrics.read(MetricName(service: "x", metric: "x")).total
    }

    /// The names in the announcements before that of the session `end`.
    private func names(in watch: StateWatch) async -> [String] {
        var names: [String] = []
        for await case .changed(let change) in watch.events {
            if change.name == "end" { break }
            names.append(change.name)
        }
        return names
    }

    @Test func anAppWithAPrefixDoesNotReadAnAppWithout() async throws {
        try await RedisServerProcess.run { server async throws in
            let north = app("north", server.url)
            let client = RedisClient(url: server.url)
            try await fill(app("", server.url))
            #expect(try await north.sessions.read("x") == nil)
            #expect(try await north.agents.readMany(["x"]).isEmpty)
            #expect(try await north.models.load("x") == nil)
            #expect(try await count(north) == 0)
            try await fill(north)
            let names = ["agent:x:state", "metrics:x:x", "model:x:weights", "session:x:data"]
            #expect(try await keys(client) == (names + names.map { "north_" + $0 }).sorted())
        }
    }

    @Test func formerKeysStayInPlaceAndBelongToTheAppThatWritesThem() async throws {
        try await RedisServerProcess.run { server async throws in
            let north = app("north:", server.url)
            let south = app("south:", server.url)
            let client = RedisClient(url: server.url)
            let header = "17 plain 0123456789abcdef" + String(repeating: " ", count: 38) + "\n"
            _ = try await client.pipeline([
                RedisCommand("SET", key: "agent:x:state", Self.oldDocument),
                RedisCommand("SET", key: "model:x:weights", header + "old"),
                RedisCommand("HSET", key: "metrics:x:x", "retired:p", 4),
            ])
            let old = try #require(try await north.agents.read("x"))
            #expect(old.data.text == "old")
            #expect(try await north.models.load("x")?.data.text == "old")
            #expect(try await north.agents.createMany([(name: "x", data: []), (name: "y", data: [])]) == ["x"])
            try await north.agents.replace(old, with: .text("new"))
            try await north.models.store("x", .text("new"))
            try north.metrics.increment(service: "x", metric: "x")
            try await north.metrics.close()
            #expect(
                try await keys(client) == ["agent:x:state", "metrics:x:x", "model:x:weights", "north:agent:y:state"]
            )
            #expect(try await north.agents.load("x", checking: nil).document?.data.text == "new")
            #expect(try await count(north) == 5)
            #expect(try await south.agents.read("x") == nil)
            #expect(try await south.models.load("x") == nil)
            #expect(try await count(south) == 0)
        }
    }

    @Test(arguments: [false, true])
    func newValuesGetFormerKeysOnlyBesideAnEarlierWorker(isEarlier: Bool) async throws {
        try await RedisServerProcess.run { server async throws in
            let worker = RedisSubscriber(url: server.url)
            let client = RedisClient(url: server.url)
            defer { worker.close() }
            var subscriptions = [try await worker.subscribe("north:chard-revoked")]
            if !isEarlier { subscriptions.append(try await worker.subscribe("north:chard-format-5")) }
            try await fill(app("north:", server.url))
            #expect(try await keys(client).map { $0.hasPrefix("north:") } == Array(repeating: !isEarlier, count: 4))
            #expect(try await app("south:", server.url).sessions.read("x") == nil)
            for subscription in subscriptions { subscription.cancel() }
        }
    }

    @Test func aUserWithOnlyThePrefixIsNeverRejected() async throws {
        let rule = ["--user", "north", "on", ">secret", "~north:*", "resetchannels", "&north:*", "+@all"]
        try await RedisServerProcess.run(rule) { server async throws in
            var url = server.url
            url.user = "north"
            url.password = "secret"
            let north = app("north:", url)
            let client = RedisClient(url: server.url)
            _ = try await client.send(RedisCommand("SET", key: "session:x:data", Self.oldDocument))
            let all = try await north.watch(.session, nil)
            let one = try await north.watch(.session, "end")
            try await fill(north)
            try await north.sessions.create("end", [])
            #expect(await names(in: all) == ["x"])
            #expect(await names(in: one).isEmpty)
            #expect(try await client.send(RedisCommand("ACL", "LOG")).array?.isEmpty == true)
        }
    }

    @Test func permissionsForFormat4StillWork() async throws {
        let rule = ["--user", "north", "on", ">secret", "~session:*", "resetchannels", "&session:*", "+@all"]
        try await RedisServerProcess.run(rule) { server async throws in
            var url = server.url
            url.user = "north"
            url.password = "secret"
            let north = app("north:", url)
            let watch = try await north.watch(.session, nil)
            for name in ["x", "end"] { try await north.sessions.create(name, []) }
            #expect(await names(in: watch) == ["x"])
        }
    }

    @Test func aWatchReportsOnlyItsOwnAppAndEarlierReleases() async throws {
        try await RedisServerProcess.run { server async throws in
            var other = server.url
            other.database = 1
            let north = app("n[o]rth:", server.url)
            let client = RedisClient(url: server.url)
            let watch = try await north.watch(.session, nil)
            for store in [app("n[o]rth:", other), app("", server.url)] {
                try await store.sessions.create("foreign", [])
                try await store.sessions.createMany([(name: "foreign bulk", data: [])])
            }
            _ = try await client.send(
                RedisCommand("PUBLISH", "session:old:data", #"{"change": "updated", "version": 1}"#)
            )
            _ = try await client.send(RedisCommand("SET", key: "session:end:data", Self.oldDocument))
            try await north.sessions.delete("end")
            #expect(await names(in: watch) == ["old"])

            let again = try await north.watch(.session, nil)
            try await north.sessions.createMany([(name: "own", data: [])])
            try await north.sessions.create("end", [])
            #expect(await names(in: again) == ["own"])
        }
    }
}
