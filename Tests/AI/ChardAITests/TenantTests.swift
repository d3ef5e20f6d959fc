import ChardAITesting
import Foundation
import Testing

@testable import ChardAI

@Suite struct TenantTests {
    struct Reading: Codable, Equatable {
        var device = UUID()
        var serial: Int64 = 1_187_654_321_098_765_313
        var total = UInt64.max
        var taken = Date(timeIntervalSince1970: 1_800_000_000.25)
    }

    let stores = TestStores()

    @Test func valuesComeBackExactlyAndCanBeFiltered() async throws {
        let first = Reading()
        let second = Reading(serial: 1_187_654_321_098_765_314)
        try await stores.run { try await $0.tenant(7).insert([first, second]) }
        #expect(try await stores.values(Reading.self) == [first, second])
        #expect(try await stores.values(Reading.self, of: 8).isEmpty)
        for filter: CeleryMap in [
            ["serial": .int(Int(second.serial))], ["device": try CeleryEncoder().encode(second.device)],
        ] {
            #expect(try await stores.tenant(7).rows(of: Reading.self, containing: filter).map(\.value) == [second])
        }
    }

    @Test func aRetryRepeatsNoInsertAndLosesNone() async throws {
        try await stores.run { context in
            // In another order each time, as in a task group.
            for value in context.retries == 0 ? ["a", "b", "a"] : ["c", "a", "a", "b", "a"] {
                try await context.tenant(7).insert([value])
            }
            if context.retries == 0 { throw context.retry() }
        }
        #expect(try await stores.values(String.self) == ["a", "b", "a", "c", "a"])
    }

    @Test func equalRowsAfterACheckpointAreNewRows() async throws {
        try await stores.run { context in
            for step in (try await context.lastCheckpoint(as: Int.self) ?? 0)..<4 {
                try await context.tenant(7).insert(["tick"])
                if step == 2, context.retries == 0 { throw context.retry() }
                try await context.checkpoint(step + 1)
            }
        }
        #expect(try await stores.values(String.self).count == 4)
    }

    @Test func aKeyCoversValuesThatChange() async throws {
        try await stores.run { context in
            try await context.tenant(7).insert([context.retries], key: "summary")
            if context.retries == 0 { throw context.retry() }
        }
        try await stores.run { try await $0.tenant(7).insert([9], key: "summary") }
        #expect(try await stores.values(Int.self) == [0, 9])
    }

    @Test func messagesThatShareACustomIDAllInsert() async throws {
        let worker = try TestWorker(stores: stores) { celery in
            celery.register(ScriptedTask.self) { _, context in
                try await context.tenant(7).insert(["same"], key: "state")
                if context.retries < 2 { throw context.retry() }
            }
        }
        var options = SendOptions()
        options.id = "sync-77"
        for _ in 0..<2 { try await worker.run(ScriptedTask(), options) }
        #expect(try await stores.values(String.self) == ["same", "same"])
    }

    @Test func theDigestIgnoresOnlyOrder() {
        func digest(_ json: String) -> UInt64 {
            var digest = RowsDigest()
            digest.add(Array(json.utf8))
            return digest.value
        }
        #expect(digest(#"{"a": [1, 2], "b": {"c": "\"}"}}"#) == digest(#"{"b": {"c": "\"}"}, "a": [2, 1]}"#))
        let others = [
            #"{"a": 1, "b": 2}"#, #"{"a": 2, "b": 1}"#, #"["a,b"]"#, #"["b,a"]"#, #"["a, b"]"#, "[]", "{}", "[[]]",
        ]
        #expect(Set(others.map(digest)).count == others.count)
    }

    @Test func rowsArePagedAndDeleted() async throws {
        let tenant = stores.tenant(7)
        let agent = UUID()
        try await tenant.insert([1, 2, 3], agent: agent)
        try await tenant.insert([4])
        let page = try await tenant.rows(of: Int.self, limit: 2)
        #expect(try await tenant.rows(of: Int.self, after: page.last?.id).map(\.agent) == [agent, nil])
        try await stores.tenant(8).delete(rows: page.map(\.id))
        try await tenant.delete(rows: [page[0].id])
        #expect(try await stores.values(Int.self) == [2, 3, 4])
    }

    @Test func aSearchFiltersByMetadata() async throws {
        let notes = stores.tenant(7).collection("notes")
        #expect(try await notes.search("tea").isEmpty)
        try await notes.index((2019...2021).map { .init(id: "\($0)", text: "green tea", metadata: ["year": .int($0)]) })
        try await notes.delete(ids: ["2021"])
        let matches = try await notes.search("tea", where: ["year": ["$gte": 2020]])
        #expect(matches.map(\.metadata) == [["year": 2020]])
    }

    @Test func mistakesAreExplained() async throws {
        let tenant = stores.tenant(7)
        try await tenant.insert(["text"])
        let mistakes: [(String, () async throws -> Void)] = [
            ("cannot read row 1 of tenant 7 as Int", { _ = try await tenant.rows(of: Int.self) }),
            ("limit must be", { _ = try await tenant.rows(of: Int.self, limit: 0) }),
            ("U+0000", { try await tenant.insert(["a\0"]) }),
            ("not a valid collection name", { _ = try await tenant.collection("../8").search("x") }),
            (
                "metadata \"a\"",
                { try await tenant.collection("c").index([.init(id: "x", text: "x", metadata: ["a": [1]])]) }
            ),
        ]
        for (text, mistake) in mistakes {
            let error = await #expect(throws: ExceptionRecord.self) { try await mistake() }
            #expect(error?.message.first?.stringValue?.contains(text) == true, "\(text)")
        }
        try await tenant.insert([#"\u0000"#])
    }

    @Test func aWorkerWithoutStoresSaysHowToAddThem() async throws {
        let worker = try TestWorker {
            $0.register(ScriptedTask.self) { _, context in try await context.tenant(7).insert([1]) }
        }
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(ScriptedTask()) }
        #expect(failure?.exception?.message.first?.stringValue?.contains("ChardWorker.run") == true)
    }
}
