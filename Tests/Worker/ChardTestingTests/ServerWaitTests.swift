import CeleryWorker
import ChardTesting
import Synchronization
import Testing

@Suite struct ServerWaitTests {
    struct Write: CeleryTask {
        static let name = "write"
        static let options = TaskOptions(
            retry: RetryPolicy(maxRetries: 1, backoff: .exponential(), retries: { _ in false })
        )
    }

    /// Is unavailable for a number of checks.
    final class Server: AwaitedServers {
        let checksLeft = Mutex(0)
        /// `context.retries` at each start of the task.
        let starts = Mutex<[Int]>([])

        func delay(for server: String) async -> Duration? {
            checksLeft.withLock { left in
                guard server == "shard b", left > 0 else { return nil }
                left -= 1
                return .seconds(30)
            }
        }

        func start(_ context: TaskContext) -> Int {
            starts.withLock { starts in
                starts.append(context.retries)
                return starts.count
            }
        }
    }

    let server = Server()

    private func worker(_ body: @escaping @Sendable (_ start: Int, TaskContext) throws -> Void) throws -> TestWorker {
        try TestWorker { [server] celery in
            celery.use(server)
            celery.register(Write.self) { _, context in try body(server.start(context), context) }
        }
    }

    private static func wait(_ context: TaskContext) -> TaskRetry {
        context.retry(whenAvailable: "shard b", after: .seconds(30), cause: ExceptionRecord.runtimeError("down"))
    }

    @Test func aTaskDoesNotStartAgainDuringAnOutageOfTenMinutes() async throws {
        server.checksLeft.withLock { $0 = 20 }
        try await worker { start, context in if start == 1 { throw Self.wait(context) } }.run(Write())
        #expect(server.checksLeft.withLock { $0 } == 0)
        #expect(server.starts.withLock { $0 } == [0, 0])
    }

    @Test func waitsUseUpNoRetriesAndAddNone() async throws {
        let worker = try worker { start, context in throw start.isMultiple(of: 3) ? context.retry() : Self.wait(context)
        }
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Write()) }
        #expect(failure?.exception?.type == "MaxRetriesExceededError")
        #expect(server.starts.withLock { $0 } == [0, 0, 0, 1, 1, 1])
    }

    @Test func aWaitingTaskExpires() async throws {
        server.checksLeft.withLock { $0 = 1_000 }
        let worker = try worker { _, context in throw Self.wait(context) }
        let failure = await #expect(throws: TaskFailure.self) {
            try await worker.run(Write(), SendOptions(expires: .seconds(300)))
        }
        #expect(failure?.exception?.type == "TaskRevokedError")
    }
}
