import ChardAITesting
import Foundation
import Testing

struct RetryCheckTests {
    struct Child: RunnableTask {
        static let name = "child"
        func run(_ context: TaskContext) async throws { try await context.tenant(7).insert(["child"]) }
    }

    struct Store: RunnableStep {
        static let name = "store"
        func run(_ number: Int, _ context: TaskContext) async throws { try await context.tenant(7).insert([Date()]) }
    }

    struct One: RunnableTask {
        static let name = "one"
        func run(_ context: TaskContext) async throws -> Int { 1 }
    }

    private func failure(
        _ backend: RowBackend = .memory,
        _ body: @escaping @Sendable (TaskContext) async throws -> Void
    ) async throws -> RetryCheckFailure? {
        do {
            try await TestStores.checkRetries(of: ScriptedTask(), postgres: backend == .postgres ? RowBackend.url : nil)
            {
                $0.register(ScriptedTask.self) { _, context in try await body(context) }
                $0.register(Child.self)
            }
            return nil
        } catch let failure as RetryCheckFailure {
            return failure
        }
    }

    @Test(arguments: RowBackend.all) func findsAnUnkeyedInsertOfADate(_ backend: RowBackend) async throws {
        let found = try await failure(backend) { context in
            _ = try await context.tenant(7).get(Int.self, key: "n")
            try await context.tenant(7).insert([Date()])
        }
        #expect(found?.place == "after store call 2")
        #expect(found?.differences == ["appended rows of tenant 7: 2 instead of 1"])
    }

    @Test(arguments: RowBackend.all) func passesTheKeyedForm(_ backend: RowBackend) async throws {
        let found = try await failure(backend) { context in
            try await context.tenant(7).insert([Date()], key: "now")
            try await context.tenant(7).put(Date(), key: "now")
        }
        #expect(found == nil)
    }

    @Test(arguments: RowBackend.all) func findsAnotherKey(_ backend: RowBackend) async throws {
        let found = try await failure(backend) { context in
            let isNew = try await context.tenant(7).get(Int.self, key: "seen") == nil
            try await context.tenant(7).put(1, key: "seen")
            try await context.tenant(7).put(1, key: isNew ? "welcome" : "again")
        }
        #expect(found?.differences == [#"keyed rows of tenant 7: missing: "welcome"; new: "again""#])
    }

    @Test func countsRandomIDs() async throws {
        let unsafe = try await failure { context in
            try await context.tenant(7).collection("c").index([Tenant.Document(id: UUID().uuidString, text: "a")])
        }
        #expect(unsafe?.differences.first?.hasPrefix("documents in the collection tenant-7-c: 2 instead of 1") == true)
        let safe = try await failure { context in
            try await context.tenant(7).transaction("add") { try await $0.put(1, key: UUID().uuidString) }
        }
        #expect(safe == nil)
    }

    @Test func findsAChildThatIsSentTwice() async throws {
        let found = try await failure { context in
            try await context.tenant(7).put(1, key: "sent")
            try await context.send(Child())
        }
        #expect(found?.place == "at its end")
        #expect(found?.differences == ["appended rows of tenant 7: 2 instead of 1"])
    }

    @Test func findsAChildThatIsSentBeforeAReplacement() async throws {
        let found = try await failure { context in
            try await context.send(Child())
            throw try context.replace(with: Workflow(Child()))
        }
        #expect(found?.place == "at its end")
    }

    @Test func findsACheckpointThatPrecedesItsWrite() async throws {
        let found = try await failure { context in
            guard try await context.lastCheckpoint(as: Int.self) == nil else { return }
            try await context.checkpoint(1)
            try await context.tenant(7).put(1, key: "n")
        }
        #expect(found?.place == "before store call 1")
    }

    @Test func passesAChildThatIsSentOnce() async throws {
        let found = try await failure { context in
            try await context.once("child") { _ = try await context.send(Child()) }
        }
        #expect(found == nil)
    }

    @Test func findsAnUnkeyedInsertOfGeneratedText() async throws {
        let found = try await failure { context in
            try await context.tenant(7).insert([context.inference.generate("Summarize", model: "any").text])
        }
        #expect(found?.place == "after store call 2")
    }

    @Test func findsARetryThatFails() async throws {
        let found = try await failure { context in
            guard try await context.tenant(7).get(Int.self, key: "n") == nil else { throw TaskRejected("it exists") }
            try await context.tenant(7).put(1, key: "n")
        }
        #expect(found?.differences.first?.contains("it exists") == true)
    }

    @Test func aClosureComparesMore() async throws {
        let found = await #expect(throws: RetryCheckFailure.self) {
            try await TestStores.checkRetries(of: ScriptedTask()) { celery in
                celery.register(ScriptedTask.self) { _, context in
                    let count = try await context.tenant(7).get(Int.self, key: "n") ?? 0
                    try await context.tenant(7).put(count + 1, key: "n")
                }
            } setUp: { stores in
                try await stores.tenant(7).put(10, key: "n")
            } comparing: { stores in
                try await stores.tenant(7).get(Int.self, key: "n") ?? 0
            }
        }
        #expect(found?.differences == ["compared value: 12 instead of 11"])
    }

    @Test func namesTheTaskOfAWorkflow() async throws {
        let found = await #expect(throws: RetryCheckFailure.self) {
            try await TestStores.checkRetries(of: Workflow(One()).then(Store())) { celery in
                celery.register(One.self)
                celery.register(Store.self)
            }
        }
        #expect(found?.task == "store")
    }

    @Test func aTaskThatFailsUndisturbedIsNotPassed() async throws {
        await #expect(throws: TaskFailure.self) { try await failure { _ in throw ExceptionRecord.valueError("no") } }
    }
}
