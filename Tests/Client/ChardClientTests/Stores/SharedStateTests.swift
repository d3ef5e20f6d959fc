import ChardMemory
import ChardRedis
import ChardState
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

/// The public API and the writes of tasks, in memory and in Redis.
@Suite(.timeLimit(.minutes(5)))
struct SharedStateTests {
    private func use(_ store: StoreUnderTest, _ body: (Celery, _ prefix: String) async throws -> Void) async throws {
        var configuration = WorkerConfiguration()
        let prefix = "test-\(TaskID.make()):"
        configuration.state.ownPrefix = prefix
        var stores: Stores?
        if store == .memory {
            stores = MemoryLink(to: MemoryServers(clock: SystemClock())).stores()
            stores?.state = MemoryState(clock: SystemClock(), sessionTTL: configuration.state.sessionTTL)
        } else {
            configuration.state.url = try RedisURL(try #require(ServersUnderTest.redis))
        }
        let celery = Celery(configuration: configuration, logger: .silent, stores: stores)
        defer { celery.close() }
        try await body(celery, prefix)
    }

    private func failure(_ body: () async throws -> Any?) async -> SharedStateError.Kind? {
        do {
            _ = try await body()
            return nil
        } catch {
            return (error as? SharedStateError)?.kind
        }
    }

    @Test(arguments: StoreUnderTest.available)
    func aSessionIsCreatedChangedExpiredAndDeleted(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let sessions = celery.sessions
            let events = try await sessions.watch("s")
            let first = try await sessions.create("s", ["n": 1])
            try await sessions.create("other", 1)
            #expect(await failure { try await sessions.create("s", 2) } == .exists)
            let second = try await sessions.write("s", ["n": 2], ifVersion: first)
            #expect(await failure { try await sessions.write("s", 3, ifVersion: first) } == .conflict)
            #expect(await failure { try await sessions.delete("s", ifVersion: first) } == .conflict)
            #expect(try await sessions.read("s") == Versioned(value: ["n": 2], version: second))
            #expect(try #require(await sessions.timeToLive("s")) > .seconds(80_000))
            #expect(try await sessions.expire("s", .never))
            #expect(try await sessions.timeToLive("s") == nil)
            #expect(try await sessions.delete("s", ifVersion: second))
            #expect(try await sessions.read("s", as: Int.self) == nil)
            #expect(try await sessions.expire("s", .default) == false)
            #expect(await failure { try await sessions.write("s", 3, ifVersion: second) } == .missing)
            var seen: [StateEvent] = []
            for await event in events.prefix(4) { seen.append(event) }
            #expect(seen.map(\.kind) == [.created, .updated, .expiryChanged, .deleted])
            #expect(seen.map(\.version) == [first, second, second, second])
        }
    }

    @Test(arguments: StoreUnderTest.available)
    func badInputIsRejected(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let sessions = celery.sessions
            #expect(await failure { try await sessions.create("{id}", 1) } == .invalidName)
            #expect(await failure { try await sessions.create([("a\nb", 1)]) } == .invalidName)
            #expect(await failure { try await sessions.create("s", 1, ttl: .after(.zero)) } == .invalidValue)
            #expect(await failure { try await sessions.update("s") { (count: inout Int) in count += 1 } } == .missing)
            try await sessions.create("s", "a secret")
            let error = await #expect(throws: SharedStateError.self) { try await sessions.read("s", as: Int.self) }
            #expect(error?.kind == .wrongData && error?.description.contains("secret") == false)
            #expect(error?.description.contains("as Int") == true && error?.description.contains("delete") == false)
        }
    }

    @Test func aValueThatReadersWouldRejectOrMisreadIsNotStored() async throws {
        func nested(_ depth: Int) -> CeleryValue { (0..<depth).reduce(CeleryValue.null) { inner, _ in [inner] } }
        try await use(.memory) { celery, _ async throws in
            let sessions = celery.sessions
            let bad: [CeleryValue] = [
                ["a": ["__type__": "x", "__value__": 1]], [["__value__": "1.5", "__type__": "decimal"]], nested(101),
                .datetime("soon"), .bigInt(String(repeating: "9", count: 4_301)),
            ]
            for value in bad { #expect(await failure { try await sessions.write("s", value) } == .invalidValue) }
            let typed = ["__type__": "bytes", "__value__": "x"]
            #expect(await failure { try await sessions.create("s", typed) } == .invalidValue)
            let good: [CeleryValue] = [
                nested(100), .decimal("1.5"), ["__type__": "x", "__value__": 1, "more": 2],
                .string("\"" + String(repeating: "[", count: 200)),
            ]
            for value in good {
                try await sessions.write("s", value)
                #expect(try await sessions.read("s", as: CeleryValue.self)?.value == value)
            }
        }
    }

    @Test(
        arguments: [
            ("{ }", #"{ "chat": 1}"#), (#"{"chat": {"a": [1, {}]}, "b": 2}"#, #"{"chat": 1, "b": 2}"#),
            (#"{"a": "chat", "b": {"chat": "\"},"}}"#, #"{"a": "chat", "b": {"chat": "\"},"}, "chat": 1}"#),
            (#"{"cut": "\ud83d\\", "chat":null}"#, #"{"cut": "\ud83d\\", "chat": 1}"#),
        ] as [(String, String)]
    )
    func settingAMemberKeepsTheTextOfTheOthers(before: String, after: String) throws {
        let changed = StoredJSON(Array(before.utf8)).setting("chat", to: 1)
        #expect(changed.bytes == Array(after.utf8))
        #expect(try changed.member("chat") == 1)
    }

    @Test func withoutRedisTheErrorNamesTheSetting() async {
        let celery = Celery(configuration: WorkerConfiguration(), logger: .silent)
        #expect(await failure { try await celery.sessions.create("s", 1) } == .notConfigured)
    }

    @Test(arguments: StoreUnderTest.available)
    func concurrentUpdatesOfAMissingValueAllCount(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<20 { group.addTask { try await celery.agents.update("a", default: 0) { $0 += 1 } } }
                try await group.waitForAll()
            }
            #expect(try await celery.agents.read("a", as: Int.self)?.value == 20)
            #expect(try await celery.agents.timeToLive("a") == nil)
            try await celery.agents.delete("a")
        }
    }

    @Test(arguments: StoreUnderTest.available)
    func bulkCreationsAreStoredAndAnnounced(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let sessions = celery.sessions
            try await sessions.create("7", "earlier")
            let all = try await sessions.watch()
            let one = try await sessions.watch("2100")
            let many = (0..<2_500).map {
                (id: "\($0)", value: $0 == 9 ? String(repeating: "x", count: 5_000) : "\($0)")
            }
            #expect(try await sessions.create(many, ttl: .after(.seconds(600))) == ["7"])
            let read = try await sessions.read(["7", "none", "9", "2499"], as: String.self)
            #expect(read.map(\.stored.value) == ["earlier", many[9].value, "2499"])
            #expect(try #require(await sessions.timeToLive("2499")) <= .seconds(600))
            var created: Set<String> = []
            for await event in all.prefix(2_499) { created.insert(event.id) }
            #expect(created == Set(many.map(\.id)).subtracting(["7"]))
            let event = try #require(await one.first { _ in true })
            #expect(try await sessions.write(event.id, "next", ifVersion: event.version) > event.version)
        }
    }

    @Test(arguments: StoreUnderTest.available)
    func weightsAndMetrics(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let info = try await celery.models.store("m", [1, 2, 3])
            #expect(try await celery.models.info("m") == info)
            #expect(info.size == 3)
            #expect(try await celery.models.load("m") == Versioned(value: [1, 2, 3], version: info.version))
            #expect(try await celery.models.delete("m"))
            let events = try await celery.metrics.watch(service: "shop", name: "orders")
            try celery.metrics.increment(service: "shop", name: "orders", by: 3)
            try await celery.metrics.flush()
            #expect(await events.first { _ in true }?.kind == .counted)
            #expect(try await celery.metrics.read(service: "shop", name: "orders").total == 3)
            #expect(try await celery.metrics.delete(service: "shop", name: "orders"))
        }
    }

    // MARK: Writes of tasks

    private func write(
        _ writer: String,
        _ action: TaskWrite.Action = .write([49]),
        if condition: TaskWrite.Condition = .any,
        _ delivery: TaskWrite.Delivery = .first,
        fence: Int = 0
    ) -> TaskWrite {
        var identity = TaskWrite.Identity(writer: writer, step: "", number: 0, isRepeat: false)
        identity.delivery = delivery
        var write = TaskWrite(action, if: condition, ttl: .after(.seconds(600)), identity: identity)
        write.fence = fence
        return write
    }

    private func outcomes(_ writes: [TaskWrite], _ celery: Celery) async throws -> [String] {
        var names: [String] = []
        for write in writes {
            let outcome = try await celery.stateStorage.documents(.session).commit("s", write)
            names.append(String("\(outcome)".prefix { $0 != "(" }))
        }
        return names
    }

    @Test(arguments: StoreUnderTest.available)
    func aWriteIsAppliedOncePerMessage(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let redelivered = [write("a"), write("b"), write("a", .write([50]), .repeat), write("b", .delete, .resent)]
            #expect(try await outcomes(redelivered, celery) == ["applied", "applied", "duplicate", "duplicate"])
            let overtaken = [write("c", .write([50]), .repeat), write("c")]
            #expect(try await outcomes(overtaken, celery) == ["applied", "duplicate"])
            #expect(try await outcomes([write("a")], celery) == ["applied"], "a second message with the same ID counts")
            let deleted = [write("d", .delete), write("b", .write([49]), .repeat), write("e", .delete)]
            #expect(try await outcomes(deleted, celery) == ["applied", "duplicate", "missing"])
            let created = [
                write("f", if: .absent), write("e", .delete, .repeat), write("f", if: .absent, .repeat),
                write("b", if: .absent, .repeat), write("g", if: .version(Int.max)),
            ]
            #expect(try await outcomes(created, celery) == ["applied", "missing", "duplicate", "refused", "refused"])
        }
    }

    @Test(arguments: StoreUnderTest.available)
    func aFormerOwnerIsRejected(store: StoreUnderTest) async throws {
        try await use(store) { celery, _ async throws in
            let old = 1_800_000_000_000_001
            let new = 1_800_000_000_000_002
            let writes = [
                write("a", fence: old), write("b", fence: new), write("c", fence: old), write("no owner"),
                write("d", .delete, fence: old), write("e", .expire, fence: new),
            ]
            #expect(
                try await outcomes(writes, celery) == ["applied", "applied", "stale", "applied", "stale", "applied"]
            )
        }
    }

    @Test(.enabled(if: ServersUnderTest.redis != nil, ServersUnderTest.noRedis))
    func theWriteLogIsBoundedAndExpires() async throws {
        try await use(.redis) { celery, prefix async throws in
            _ = try await outcomes((0..<1_010).map { write("\($0)", fence: 5) }, celery)
            let client = RedisClient(url: try #require(celery.stateStore).url)
            let log = "\(prefix)session:{\(prefix)session:s:data}:writes"
            #expect(try await client.send(RedisCommand("LLEN", key: log)).integer == 1_001)
            let seconds = try await client.send(RedisCommand("TTL", key: log)).integer ?? 0
            #expect(seconds > 86_400)
            let late = [write("10", .delete, .repeat), write("x", fence: 4)]
            #expect(try await outcomes(late, celery) == ["duplicate", "stale"])
        }
    }

    @Test func theSettingsAreReadByEveryProgram() throws {
        let settings = try WorkerConfiguration.parse("state: {cache_size: 1MiB, cache_max_age: 5s, session_ttl: none}")
            .state
        #expect(settings.cacheSize == 1 << 20 && settings.cacheMaxAge == .seconds(5) && settings.sessionTTL == nil)
        #expect(throws: ConfigurationError.self) { try WorkerConfiguration.parse("state: {cache: 1}") }
    }
}
