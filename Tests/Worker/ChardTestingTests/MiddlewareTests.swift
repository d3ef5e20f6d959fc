import CeleryWorker
import ChardTesting
import Synchronization
import Testing

struct MiddlewareTests {
    struct Greet: RunnableTask {
        static let name = "greet"
        var fails = false

        func run(_ context: TaskContext) async throws -> String {
            if fails { throw Failure() }
            return context.message.header("tenant")?.stringValue ?? "nobody"
        }
    }

    struct Failure: Error {}

    final class Notes: Sendable {
        let lines = Mutex<[String]>([])
        func add(_ line: String) { lines.withLock { $0.append(line) } }
    }

    struct Recorder: TaskMiddleware {
        let name: String
        let notes: Notes

        func prepare(_ task: inout OutgoingTask) { task.headers["tenant"] = .string(name) }

        func send(_ tasks: [OutgoingTask], next: NextSend) async throws {
            notes.add("\(name) sends \(tasks.map(\.name))")
            try await next()
        }

        func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue {
            notes.add("\(name) begins")
            defer { notes.add("\(name) ends") }
            return try await next()
        }
    }

    private func worker(_ middleware: any TaskMiddleware...) throws -> TestWorker {
        try TestWorker { celery in
            celery.register(Greet.self)
            for one in middleware { celery.use(one) }
        }
    }

    @Test func theFirstMiddlewareIsTheOutermost() async throws {
        let notes = Notes()
        let worker = try worker(Recorder(name: "outer", notes: notes), Recorder(name: "inner", notes: notes))
        #expect(try await worker.run(Greet()) == "inner")
        let sends = [#"outer sends ["greet"]"#, #"inner sends ["greet"]"#]
        #expect(notes.lines.withLock { $0 } == sends + ["outer begins", "inner begins", "inner ends", "outer ends"])
    }

    @Test func everyStepOfAWorkflowPassesThrough() async throws {
        let worker = try worker(Recorder(name: "acme", notes: Notes()))
        #expect(try await worker.run(chain(Greet().si, Greet().si)) == "acme")
    }

    @Test func middlewareCanReplaceAnError() async throws {
        struct Fallback: TaskMiddleware {
            func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue {
                do { return try await next() } catch is Failure { return try TaskValue("fallback") }
            }
        }
        #expect(try await worker(Fallback()).run(Greet(fails: true)) == "fallback")
    }

    @Test func aTaskThatWasNotPublishedIsAnError() async throws {
        struct Forgetful: TaskMiddleware {
            func send(_ tasks: [OutgoingTask], next: NextSend) {}
        }
        let worker = try worker(Forgetful())
        await #expect(throws: CeleryError.self) { try await worker.celery.send(Greet()) }
        #expect(worker.waiting.isEmpty)
    }
}
