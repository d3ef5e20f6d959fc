import CeleryProtocol
import ChardHTTP
import ChardTestClock
import Synchronization
import Testing

@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

/// Tasks that call a server which answers one request at a time. Times are milliseconds.
struct ServerTurnTests {
    /// Is known to call the server, as a built-in task is.
    struct Question: CeleryTask {
        typealias Output = Int
        static let name = "question"
        var x: String
        var fails = false
    }

    /// Shows only by its calls that it needs the server.
    struct OwnTask: CeleryTask {
        typealias Output = Int
        static let name = "own"
        var x: String
        var calls = 1
        var catchesErrors = false
    }

    final class Server: AwaitedServers {
        struct Record {
            var freeAt = 0.0
            var inFlight = 0
            var mostInFlight = 0
            /// The tenant and the end of each answer.
            var answers: [(tenant: String, time: Double)] = []
            /// The tenant of each attempt of a task.
            var attempts: [String] = []
            var mostRetries = 0
        }

        private static let choice = ServerChoice("model m", at: [ServerChoice.Server(name: "one", maxCalls: 2)])

        private let answerTime: Double
        private let state = Mutex(Record())

        init(answerTime: Int) { self.answerTime = Double(answerTime) }

        var record: Record { state.withLock { $0 } }

        func delay(for server: String) async -> Duration? { nil }

        func servers(for service: String) -> [ServerChoice.Server] { Self.choice.servers }

        func register(in celery: Celery, _ clock: VirtualClock) {
            celery.use(self)
            celery.register(
                Question.self,
                calling: { _, _ in Self.choice.service },
                run: { task, context in
                    if task.fails { throw ExceptionRecord.valueError("it makes no call") }
                    return try await self.ask(for: task.x, times: 1, context, clock, mayLeave: false)
                }
            )
            celery.register(OwnTask.self) { task, context in
                do {
                    return try await self.ask(for: task.x, times: task.calls, context, clock, mayLeave: true)
                } catch  where task.catchesErrors {
                    return -1
                }
            }
        }

        private func ask(
            for tenant: String,
            times: Int,
            _ context: TaskContext,
            _ clock: VirtualClock,
            mayLeave: Bool
        ) async throws -> Int {
            state.withLock { record in
                record.attempts.append(tenant)
                record.mostRetries = max(record.mostRetries, context.retries)
            }
            for _ in 0..<times {
                let turn: CallTurn
                do {
                    turn = try await context.serverCaller(mayLeave: mayLeave).turn(at: Self.choice)
                } catch let busy as ServerBusy {
                    throw try #require(context.retry(forTurnAfter: busy))
                }
                defer { turn.end() }
                try await answer(tenant, clock)
            }
            return 0
        }

        private func answer(_ tenant: String, _ clock: VirtualClock) async throws {
            let end = state.withLock { record in
                record.freeAt = max(record.freeAt, clock.elapsed) + answerTime
                record.inFlight += 1
                record.mostInFlight = max(record.mostInFlight, record.inFlight)
                return record.freeAt
            }
            try await clock.sleep(for: .microseconds(Int((end - clock.elapsed) * 1000)))
            state.withLock { record in
                record.inFlight -= 1
                record.answers.append((tenant, end))
            }
        }
    }

    private static func world(
        _ server: Server,
        workers: Int,
        weights: [String: Double] = [:],
        hasRedis: Bool = true,
        _ change: (inout TaskSettings) -> Void = { _ in }
    ) throws -> TimedWorld {
        let fair = Fairness(key: "x", weights: weights)
        let world = try TimedWorld(slots: 8, fair: fair, hasRedis: hasRedis, server: server) { task, _ in
            task = TaskSettings(OwnTask.name)
            change(&task)
        }
        for _ in 1..<workers { try world.addWorker() }
        return world
    }

    /// The workers get the messages in turn.
    private static func send<T: CeleryTask>(_ count: Int, _ task: T, to world: TimedWorld) {
        for _ in 0..<count {
            world.perform { try await $0.send(task, SendOptions()) }
            world.reverseWorkers()
        }
    }

    @Test(arguments: [(50, 1), (50, 3), (500, 2)])
    func aBurstKeepsTheServerBusyAndLetsAnotherTenantPass(answerTime: Int, workers: Int) async throws {
        let server = Server(answerTime: answerTime)
        let (parked, isIdle) = try await VirtualClock.onThread {
            let world = try Self.world(server, workers: workers)
            Self.send(100, Question(x: "big"), to: world)
            world.run(until: answerTime * 40 + 1)
            let parked = world.count(in: "chard.waiting.")
            Self.send(1, Question(x: "small"), to: world)
            world.run(until: answerTime * 101 + 5000)
            return (parked, world.engine.isIdle)
        }
        let record = server.record
        #expect(record.mostInFlight == 2)
        #expect(record.attempts.count == 101)
        #expect(record.answers.last?.time == Double(answerTime * 101))
        // It waits for at most three answers.
        #expect((40...43).contains(record.answers.firstIndex { $0.tenant == "small" } ?? 0))
        #expect(parked > 50)
        #expect(isIdle)
    }

    @Test func tenantsShareTheServerByWeight() async throws {
        let server = Server(answerTime: 250)
        try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 2, weights: ["a": 3])
            Self.send(80, Question(x: "a"), to: world)
            Self.send(80, Question(x: "b"), to: world)
            world.run(until: 20_100)
        }
        #expect((55...65).contains(server.record.answers.count { $0.tenant == "a" }))
    }

    @Test(arguments: [true, false]) func anOwnTaskGoesBackAtMostOnceAndUsesNoRetry(hasRedis: Bool) async throws {
        let server = Server(answerTime: 2000)
        let states = try await VirtualClock.onThread {
            let world = try Self.world(server, workers: hasRedis ? 2 : 1, hasRedis: hasRedis)
            for number in 0..<6 { Self.send(1, OwnTask(x: "t\(number)", calls: 2), to: world) }
            world.run(until: 29_000)
            return world.states
        }
        let record = server.record
        #expect(states.count { $0 == .success } == 6)
        #expect(record.mostInFlight == 2)
        // No call was repeated, so no task went back after its first call.
        #expect(record.answers.count == 12)
        #expect(Dictionary(grouping: record.attempts) { $0 }.values.map(\.count).max() == 2)
        #expect(record.mostRetries == 0)
    }

    @Test func aTaskThatCatchesItsWaitStillGetsItsAnswer() async throws {
        let server = Server(answerTime: 2000)
        try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 1)
            Self.send(5, OwnTask(x: "a", catchesErrors: true), to: world)
            world.run(until: 15_000)
        }
        #expect(server.record.answers.count == 5)
    }

    @Test func tasksThatWaitInTheirSlotsDoNotPassALine() async throws {
        let server = Server(answerTime: 1500)
        try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 1) { $0.retry.maxRetries = .on(0) }
            Self.send(3, OwnTask(x: "a", calls: 10), to: world)
            world.run(until: 100)
            Self.send(1, Question(x: "a"), to: world)
            world.run(until: 5000)
        }
        #expect(server.record.attempts.count == 4)
    }

    @Test(arguments: [true, false]) func codeThatMustNotBeRepeatedWaitsInItsCall(isAtMostOnce: Bool) async throws {
        let server = Server(answerTime: 2000)
        try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 2) { task in
                if isAtMostOnce {
                    task.delivery = .atMostOnce
                } else {
                    task.retry.maxRetries = .on(0)
                }
            }
            Self.send(6, OwnTask(x: "a"), to: world)
            world.run(until: 13_000)
        }
        #expect(server.record.attempts.count == 6)
        #expect(server.record.answers.count == 6)
        #expect(server.record.mostInFlight == 2)
    }

    @Test func aTaskThatMakesNoCallFreesItsTurnAtOnce() async throws {
        let server = Server(answerTime: 100)
        try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 2)
            Self.send(10, Question(x: "a", fails: true), to: world)
            Self.send(2, Question(x: "a"), to: world)
            world.run(until: 300)
        }
        #expect(server.record.answers.map(\.time) == [100, 200])
    }

    @Test func theTurnsOfADeadWorkerExpire() async throws {
        let server = Server(answerTime: 60_000)
        let attempts = try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 2)
            for _ in 0..<2 { world.perform { try await $0.send(Question(x: "a"), SendOptions()) } }
            // The worker renews its turns for longer than their lease.
            world.run(until: 20_000)
            world.crash()
            Self.send(1, Question(x: "b"), to: world)
            return [26_000, 31_000].map { time in
                world.run(until: time)
                return server.record.attempts.count
            }
        }
        #expect(attempts == [2, 3])
    }

    @Test func aLineThatWaitsLeavesTheSlotsToOtherTasks() async throws {
        let server = Server(answerTime: 60_000)
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(server, workers: 1)
            for number in 0..<30 { Self.send(2, Question(x: "t\(number)"), to: world) }
            world.run(until: 100)
            for _ in 0..<4 { world.send(plain: PlainTask(work: 10)) }
            return world.labels
        }
        #expect(labels.count == 4)
    }
}
