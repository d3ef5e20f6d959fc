import ChardAITesting
import Testing

struct OutageTests {
    struct Use: RunnableTask {
        static let name = "use"

        func run(_ context: TaskContext) async throws -> Int {
            try await context.tenant(7).put(1, key: "n")
            try await context.tenant(7).collection("c").index([Tenant.Document(id: "d", text: "text")])
            return context.retries
        }
    }

    struct Probe: RunnableTask {
        static let name = "probe"
        static let options = TaskOptions(retry: .never)

        func run(_ context: TaskContext) async throws { try await context.tenant(7).put(1, key: "n") }
    }

    let stores = TestStores()
    let worker: TestWorker

    init() throws {
        worker = try TestWorker(stores: stores) { celery in
            celery.register(Use.self)
            celery.register(Probe.self)
        }
    }

    @Test(arguments: [TestStores.Store.rows, .vectors, .models])
    func aTaskWaitsForAStoreWithoutUsingItsRetries(_ store: TestStores.Store) async throws {
        stores.makeUnavailable(store)
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Use()) }
        #expect(failure?.state == .retry)
        #expect(try await worker.runWaiting().isEmpty)
        #expect(try await stores.tenant(7).collection("c").count() == 0)

        stores.makeAvailable(store)
        #expect(try await worker.runWaiting().map(\.ending) == [.succeeded(0)])
        #expect(try await stores.tenant(7).collection("c").count() == 1)
    }

    @Test func aTaskWithoutRetriesFails() async throws {
        stores.makeUnavailable(.rows)
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Probe()) }
        #expect(failure?.state == .failure)
        #expect(failure?.exception?.type == "ConnectionError")
    }
}
