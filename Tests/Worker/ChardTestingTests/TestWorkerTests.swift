import CeleryWorker
import ChardTesting
import Testing

private struct Add: RunnableTask {
    static let name = "math.add"
    var x: Int
    var y: Int?

    func run(_ context: TaskContext) async throws -> Int { x + (y ?? 0) }
}

private struct Fetch: RunnableTask {
    struct Busy: Error {}
    static let name = "web.fetch"
    static let options = TaskOptions(
        softTimeLimit: .seconds(20),
        hardTimeLimit: .seconds(30),
        retry: .on(Busy.self, retries: 2, backoff: .exponential(jitter: false))
    )
    var busyTimes: Int

    func run(_ context: TaskContext) async throws -> String {
        if context.retries < busyTimes { throw Busy() }
        return "after \(context.retries) retries"
    }
}

private struct Copy: RunnableTask {
    static let name = "files.copy"
    var parts: Int
    var stopsAt: Int?

    func run(_ context: TaskContext) async throws {
        let begun = try await context.lastCheckpoint(as: Int.self) ?? 0
        for part in begun..<parts {
            if part == stopsAt, begun == 0 { try await Task.sleep(for: .seconds(3600)) }
            try await context.progress(["part": part])
            try await context.checkpoint(part + 1)
        }
        try await context.send(Add(x: parts), SendOptions(queue: "sums", countdown: .seconds(5)))
    }
}

private struct Waits: RunnableTask {
    static let name = "waits"
    static let options = TaskOptions(softTimeLimit: .seconds(20), hardTimeLimit: .seconds(30))
    var tidiesUp: Bool

    func run(_ context: TaskContext) async throws -> String {
        do {
            try await Task.sleep(for: .seconds(3600))
        } catch  where tidiesUp {
            return "tidy"
        }
        return "never"
    }
}

@Suite(.timeLimit(.minutes(5)))
struct TestWorkerTests {
    private let worker: TestWorker

    init() throws {
        worker = try TestWorker { celery in
            celery.register(Add.self)
            celery.register(Fetch.self)
            celery.register(Copy.self)
            celery.register(Waits.self)
        }
    }

    @Test func aTaskReturnsItsValue() async throws {
        #expect(try await worker.run(Add(x: 1, y: 2)) == 3)
        #expect(worker.waiting.isEmpty)
    }

    /// By place and by name, and what does not fit is the sender's `TypeError`.
    @Test func argumentsAreBoundAsOnTheWire() async throws {
        #expect(try await worker.run("math.add", args: [1], kwargs: ["y": 2]) == 3)
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run("math.add", args: [1, 2, 3]) }
        #expect(failure?.exception?.type == "TypeError")
        let unknown = await #expect(throws: ExceptionRecord.self) { try await worker.attempt("math.sub") }
        #expect(unknown?.type == "NotRegistered")
    }

    @Test func retriesFollowAtOnce() async throws {
        #expect(try await worker.run(Fetch(busyTimes: 2)) == "after 2 retries")
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Fetch(busyTimes: 3)) }
        #expect(failure?.exception?.type == "Fetch.Busy")
    }

    @Test func oneTryIsLookedAtByItself() async throws {
        let first = try await worker.attempt(Fetch(busyTimes: 9))
        guard case .retry(after: .seconds(1), let cause) = first.ending else {
            Issue.record("it ended as \(first.ending)")
            return
        }
        #expect(cause?.type == "Fetch.Busy")
        #expect(worker.waiting.map(\.id) == [first.id] && worker.waiting[0].delay == .seconds(1))
        guard case .retry(after: .seconds(2), _) = try await worker.attempt(id: first.id).ending else {
            Issue.record("the second try")
            return
        }
        guard case .failed = try await worker.attempt(Fetch(busyTimes: 9), retries: 2).ending else {
            Issue.record("the last try")
            return
        }
    }

    @Test func whatATaskDoesMeanwhileIsSeen() async throws {
        let attempt = try await worker.attempt(Copy(parts: 2))
        #expect(attempt.ending == .succeeded(nil))
        #expect(attempt.progress.map(\.meta) == [["part": 0], ["part": 1]])
        #expect(try attempt.checkpoint(as: Int.self) == 2)
        let sent = try #require(attempt.sent.first)
        #expect(sent.name == "math.add" && sent.queue == "sums" && sent.delay == .seconds(5))
        #expect(try sent.task(as: Add.self).x == 2)
    }

    @Test func anInterruptedTaskGoesOnFromItsCheckpoint() async throws {
        let running = try await worker.begin(Copy(parts: 3, stopsAt: 2))
        running.shutDown()
        let first = try await running.end
        #expect(first.ending == .interrupted)
        let second = try await worker.attempt(id: first.id)
        #expect(second.ending == .succeeded(nil))
        #expect(first.progress.count + second.progress.count == 3)
    }

    @Test func timeLimitsGoByAClockOfTheirOwn() async throws {
        let tidy = try await worker.begin(Waits(tidiesUp: true))
        tidy.advance(by: .seconds(19))
        tidy.advance(by: .seconds(1))
        #expect(try await tidy.end.value() == "tidy")
        for (time, exception) in [(20, "SoftTimeLimitExceeded"), (30, "TimeLimitExceeded")] {
            let running = try await worker.begin(Waits(tidiesUp: false))
            running.advance(by: .seconds(time))
            guard case .failed(let failure) = try await running.end.ending else {
                Issue.record("it has not failed after \(time) s")
                return
            }
            #expect(failure.type == exception)
        }
    }

    @Test func chainsAndGroupsHaveTheirValue() async throws {
        #expect(try await worker.run(.chain([Add.s(1, 1), Add.s(2), Add.s(3)])) == 7)
        #expect(try await worker.run(.group([Add.s(1, 1), .chain([Add.s(1), Add.s(2)])])) == [2, 3])
        let failure = await #expect(throws: TaskFailure.self) {
            try await worker.run(.chain([Add.s("a"), Add.s(2)]))
        }
        #expect(failure?.exception?.type == "TypeError")
        #expect(try await worker.run(.chord([Add.s(1, 1), Add.s(2, 2)], body: Add.si(3, 4))) == 7)
        #expect(worker.waiting.isEmpty)
    }

    @Test func twoTasksOfOneNameAreRefused() async throws {
        struct Other: RunnableTask {
            static let name = "math.add"
            func run(_ context: TaskContext) async throws {}
        }
        worker.celery.register(Other.self)
        let error = await #expect(throws: CeleryError.self) { try await worker.run(Add(x: 1)) }
        #expect(error?.description.contains("are both named math.add") == true)
    }
}
