import CeleryWorker
import ChardTesting
import Testing

struct FlowControlTests {
    struct Index: RunnableTask {
        static let name = "index"
        static let options = TaskOptions(debounce: Debounce(.seconds(5), key: "document"))
        var document: Int
        var version: Int

        func run(_ context: TaskContext) -> Int { version }
    }

    struct Export: RunnableTask {
        static let name = "export"
        static let options = TaskOptions(concurrency: ConcurrencyLimit(1), unique: Uniqueness())
        var report: Int

        func run(_ context: TaskContext) async throws -> Int {
            try await context.progress(report)
            if report == 0 { try await Task.sleep(for: .seconds(3600)) }
            return report
        }
    }

    let worker = try! TestWorker(flowControl: true) { celery in
        celery.register(Index.self)
        celery.register(Export.self)
    }

    @Test func onlyTheLastOfABurstRuns() async throws {
        let sent = try await worker.celery.send((1...4).map { Index(document: 7, version: $0) })
        #expect(try await worker.runWaiting().map(\.id) == [sent[3].id])
        for result in sent { #expect(try await result.meta()?.result == 4) }
    }

    @Test func aDebouncedTaskRunsWithoutWaiting() async throws {
        #expect(try await worker.run(Index(document: 7, version: 1)) == 1)
    }

    @Test func aDuplicateIsNotSent() async throws {
        let sent = try await worker.celery.send([Export(report: 1), Export(report: 1), Export(report: 2)])
        #expect(sent[0].id == sent[1].id && sent[0].id != sent[2].id)
        #expect(try await worker.runWaiting().count == 2)
        #expect(try await FlowControl(worker.celery).claims().isEmpty)
    }

    @Test func aTaskOverTheLimitWaitsForTheSlot() async throws {
        var options = SendOptions()
        options.id = "first"
        let first = try await worker.begin(Export(report: 0), options)
        struct Started: Error {}
        await #expect(throws: Started.self) {
            try await worker.celery.result("first").forEachState(timeout: .seconds(120)) { _ in throw Started() }
        }
        let second = try await worker.attempt(Export(report: 2))
        #expect(second.ending == .interrupted && worker.waiting.isEmpty)
        first.shutDown()
        _ = try await first.end
        #expect(try await worker.attempt(id: second.id).ending == .succeeded(2))
    }
}
