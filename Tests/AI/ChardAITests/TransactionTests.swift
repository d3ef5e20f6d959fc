import ChardAITesting
import Testing

@Suite struct TransactionTests {
    struct Declined: Error {}

    private static let increment: @Sendable (Tenant.Transaction) async throws -> Int = { transaction in
        let count = try await transaction.get(Int.self, key: "count") ?? 0
        try await transaction.put(count + 1, key: "count")
        return count + 1
    }

    @Test(arguments: RowBackend.all) func aNameCommitsOnceForEachTask(backend: RowBackend) async throws {
        try await backend.with { stores async throws in
            for task in 1...2 {
                try await stores.run { context async throws in
                    #expect(try await context.tenant(7).transaction("add", Self.increment) == task)
                    #expect(try await context.tenant(8).transaction("add", Self.increment) == task)
                    if context.retries < 2 { throw context.retry() }
                }
            }
            #expect(try await stores.tenant(7).get(Int.self, key: "count") == 2)
        }
    }

    struct Import: RunnableTask {
        static let name = "import"

        var page: Int

        func run(_ context: TaskContext) async throws -> Int {
            let count = try await context.tenant(7).transaction("page", TransactionTests.increment)
            if page < 3 { throw context.replace(with: try Import(page: page + 1).s) }
            return count
        }
    }

    @Test func aReplacementIsAnotherTask() async throws {
        let worker = try TestWorker(stores: TestStores()) { $0.register(Import.self) }
        #expect(try await worker.run(Import(page: 1)) == 3)
    }

    @Test(arguments: RowBackend.all) func aKeyCommitsOnceForAllTasks(backend: RowBackend) async throws {
        try await backend.with { stores async throws in
            for _ in 0..<2 {
                try await stores.run { context async throws in
                    for (key, count) in [("a", 1), ("b", 2), ("a", 1)] {
                        #expect(try await context.tenant(7).transaction("add", key: key, Self.increment) == count)
                    }
                }
            }
        }
    }

    @Test(arguments: RowBackend.all) func concurrentEditsOfANewKeyAllCount(backend: RowBackend) async throws {
        try await backend.with { stores async throws in
            try await withThrowingTaskGroup { group in
                for number in 0..<80 {
                    let tenant = stores.tenant(number / 8)
                    group.addTask { try await tenant.transaction("add", key: "\(number / 2)", Self.increment) }
                }
                try await group.waitForAll()
            }
            for id in 0..<10 { #expect(try await stores.tenant(id).get(Int.self, key: "count") == 4) }
        }
    }

    @Test(arguments: RowBackend.all) func anErrorRollsBackAndFreesTheName(backend: RowBackend) async throws {
        try await backend.with { stores async throws in
            try await stores.run { context async throws in
                let tenant = context.tenant(7)
                await #expect(throws: Declined.self) {
                    try await tenant.transaction("add") { transaction in
                        try await transaction.put(100, key: "count")
                        throw Declined()
                    }
                }
                #expect(try await tenant.transaction("add", Self.increment) == 1)
                let error = await #expect(throws: ExceptionRecord.self) {
                    try await tenant.transaction("add", Self.increment)
                }
                #expect("\(String(describing: error))".contains("already run a transaction named"))
            }
        }
    }

    @Test(arguments: RowBackend.all) func mistakesAreExplained(backend: RowBackend) async throws {
        try await backend.with { stores async throws in
            let tenant = stores.tenant(7)
            let mistakes: [String: () async throws -> Void] = [
                "without a name cannot write": { _ = try await tenant.transaction(Self.increment) },
                "only be used through that transaction": {
                    try await tenant.transaction("nested") { _ in try await tenant.put(1, key: "count") }
                },
                "above the limit": {
                    _ = try await tenant.transaction("large") { transaction in
                        try await transaction.put(1, key: "count")
                        return String(repeating: "x", count: 1 << 20)
                    }
                },
            ]
            for (text, mistake) in mistakes {
                let error = await #expect(throws: ExceptionRecord.self) { try await mistake() }
                #expect("\(String(describing: error))".contains(text))
            }
            #expect(try await tenant.transaction { try await $0.list(Int.self).count } == 0)
        }
    }
}
