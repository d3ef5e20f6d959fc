import CeleryProtocol
import ChardTestSettings
import Testing

@testable import CeleryWorker
@testable import ChardClient
@testable import ChardEngine

/// What becomes of the values that bodies return.
struct RegistrationTests {
    private struct Length: CeleryTask {
        static let name = "length"
        var text: String
    }

    private func value(_ register: (Celery) -> Void) async throws -> String {
        let core = try TestRun.core()
        register(core.celery)
        let task = try #require(core.celery.registry["length"])
        let run = TestRun.make(try .sample { $0.arguments = .values([], ["text": "four"]) }, task: task)
        return String(decoding: try await task.body(TaskContext(run: run, services: core.services)), as: UTF8.self)
    }

    /// The type declares no `Output`.
    @Test func aClosuresValueReachesTheSender() async throws {
        #expect(try await value { $0.register(Length.self) { task, _ in task.text.count } } == "4")
        #expect(
            try await value {
                $0.register(Length.self) { task, _ in
                    let count = task.text.count
                    return [count, count]
                }
            } == "[4, 4]"
        )
        #expect(try await value { $0.register(Length.self) { _, _ in } } == "null")
    }
}
