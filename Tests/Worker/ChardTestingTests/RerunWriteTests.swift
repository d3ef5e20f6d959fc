import CeleryWorker
import ChardTesting
import Synchronization
import Testing

private struct Export: CeleryTask {
    typealias Output = [Int]
    static let name = "export"
    var session_id = "s"
}

/// Ends a delivery at its nth point, as a crash would.
private final class Crash: Sendable {
    private let left: Mutex<Int>

    init(at point: Int) { left = Mutex(point) }

    func point() throws {
        let isDue = left.withLock { left in
            left -= 1
            return left == -1
        }
        if isDue { throw TaskRejected(requeue: true) }
    }
}

extension TaskContext {
    fileprivate func append(_ number: Int, _ crash: Crash) async throws {
        try crash.point()
        try await session.update(default: [Int]()) { $0.append(number) }
        try crash.point()
    }
}

/// A redelivery that runs other code than the first delivery makes each session write once.
@Suite(.timeLimit(.minutes(5)))
struct RerunWriteTests {
    private func worker(_ body: @escaping @Sendable (TaskContext) async throws -> Void) throws -> TestWorker {
        try TestWorker { celery in
            celery.register(Export.self) { _, context in
                try await body(context)
                return try await context.session.read(as: [Int].self)?.value ?? []
            }
        }
    }

    @Test(arguments: 0..<10, [true, false])
    func afterACheckpoint(point: Int, isCheckpointFirst: Bool) async throws {
        let crash = Crash(at: point)
        let worker = try worker { context in
            try await context.append(-1, crash)
            for page in (try await context.lastCheckpoint(as: Int.self) ?? 0)..<4 {
                if isCheckpointFirst { try await context.checkpoint(page) }
                try await context.append(page, crash)
                if !isCheckpointFirst { try await context.checkpoint(page + 1) }
            }
        }
        #expect(try await worker.run(Export()) == [-1, 0, 1, 2, 3])
    }

    @Test(arguments: 0..<8)
    func afterCheckpointsWithEqualValues(point: Int) async throws {
        let crash = Crash(at: point)
        let next = Mutex(0)
        let worker = try worker { context in
            _ = try await context.lastCheckpoint(as: String.self)
            for page in next.withLock({ $0 })..<4 {
                try await context.append(page, crash)
                try await context.checkpoint("busy")
                next.withLock { $0 += 1 }
            }
        }
        #expect(try await worker.run(Export()) == [0, 1, 2, 3])
    }

    @Test(arguments: 0..<8)
    func aroundAStepThatIsSkipped(point: Int) async throws {
        let crash = Crash(at: point)
        let worker = try worker { context in
            try await context.append(0, crash)
            try await context.once("step") { try await context.append(1, crash) }
            try await context.append(2, crash)
            try await context.append(3, crash)
        }
        #expect(try await worker.run(Export()) == [0, 1, 2, 3])
    }

    @Test(arguments: [(0, "start"), (1, "start"), (1, "")])
    func afterACreationThatIsLeftOut(point: Int, step: String) async throws {
        let crash = Crash(at: point)
        let worker = try worker { context in
            let session = context.session
            if try await session.read(as: [Int].self) == nil { try await session.create([0], step: step) }
            try await context.append(1, crash)
        }
        #expect(try await worker.run(Export()) == [0, 1])
    }

    @Test(arguments: ["add", ""])
    func createOrElseUpdateIsNeverAppliedTwice(step: String) async throws {
        let crash = Crash(at: 0)
        let worker = try worker { context in
            do {
                if try await context.session.read(as: [Int].self) == nil {
                    try await context.session.create([1], step: step)
                } else {
                    try await context.session.update(default: [Int](), step: step) { $0.append(1) }
                }
            } catch let error as SharedStateError {
                #expect(error.description.contains("this update of") && error.description.contains("the same step"))
                try await context.session.update(default: [Int](), step: "error") { $0.append(-1) }
            }
            try crash.point()
        }
        #expect(try await worker.run(Export()) == (step.isEmpty ? [1, -1] : [1]))
    }

    @Test(arguments: 0..<4)
    func withSeveralMethodsInTheSameOrder(point: Int) async throws {
        let crash = Crash(at: point)
        let worker = try worker { context in
            try await context.session.create([0])
            try await context.append(1, crash)
            try await context.session.write([2])
            try await context.append(3, crash)
        }
        #expect(try await worker.run(Export()) == [2, 3])
    }

    @Test func afterAWriteThatIsKnownToBeApplied() async throws {
        let crash = Crash(at: 1)
        let worker = try worker { context in
            if try await !context.session.isApplied() { try await context.append(0, crash) }
            try await context.session.write([1])
        }
        #expect(try await worker.run(Export()) == [1])
    }

    @Test func inARetryThatResumesAndIsRedelivered() async throws {
        let crash = Crash(at: 6)
        let worker = try worker { context in
            for page in (try await context.lastCheckpoint(as: Int.self) ?? 0)..<5 {
                if page == 2, context.retries == 0 { throw context.retry() }
                try await context.append(page, crash)
                try await context.checkpoint(page + 1)
            }
        }
        #expect(try await worker.run(Export()) == [0, 1, 2, 3, 4])
    }
}
