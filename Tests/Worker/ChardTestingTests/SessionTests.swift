import CeleryWorker
import ChardState
import ChardTesting
import Testing

private struct Visit: CeleryTask {
    typealias Output = Int
    static let name = "agents.visit"
    var session_id: String?
}

@Suite(.timeLimit(.minutes(5)))
struct SessionTests {
    private static let partitioned = "partitions: {routes: [agents.*], heartbeat: 100ms, expires: 300ms}"

    private func worker(
        _ yaml: String? = nil,
        _ body: @escaping @Sendable (TaskContext) async throws -> Int
    ) throws -> TestWorker {
        try TestWorker(try WorkerConfiguration.parse(yaml)) { celery in
            celery.register(Visit.self) { _, context in try await body(context) }
        }
    }

    @discardableResult
    private static func increment(_ context: TaskContext, step: String = "") async throws -> Int {
        try await context.session.update(default: 0, step: step) { $0 += 1 }.value
    }

    /// The first delivery ends here, and the message is delivered again.
    private static func crash(_ context: TaskContext) throws {
        if !context.message.deliveryInfo.redelivered { throw TaskRejected(requeue: true) }
    }

    @Test func tasksAndClientsShareASession() async throws {
        let worker = try worker { try await Self.increment($0) }
        try await worker.celery.sessions.create("a", 10)
        #expect(try await worker.run(Visit(session_id: "a")) == 11)
        #expect(try await worker.run(Visit(), SendOptions(session: "a")) == 12)
        #expect(try await worker.run(Visit(session_id: "b")) == 1)
        #expect(try await worker.celery.sessions.read("a", as: Int.self)?.value == 12)
    }

    @Test func anUpdateKeepsTheFieldsOfANewerVersion() async throws {
        struct Line: Codable, Hashable { var sku: String }
        struct Cart: Codable {
            var lines: [Line]
            var note: String?
        }
        let worker = try worker { context in
            let updated = try await context.session.update(default: Cart(lines: [])) { cart in
                cart.lines.removeFirst()
                cart.note = nil
            }
            return updated.value.lines.count
        }
        let sessions = worker.celery.sessions
        let stored: CeleryValue = [
            "lines": [["sku": "a", "gift": 1], ["sku": "b", "gift": 2]], "note": "old", "coupon": "X",
        ]
        try await sessions.create("a", stored)
        #expect(try await worker.run(Visit(session_id: "a")) == 1)
        try await sessions.update("a") { (cart: inout Cart) in cart.lines = [Line(sku: "B"), Line(sku: "c")] }
        let found = try await sessions.read("a", as: CeleryValue.self)?.value
        #expect(found?["coupon"] == "X" && found?["note"] == nil)
        #expect(found?["lines"] == [["sku": "B", "gift": 2], ["sku": "c"]])
    }

    @Test func aTaskWithoutASessionFails() async throws {
        let worker = try worker { try await Self.increment($0) }
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Visit()) }
        #expect(failure?.exception?.type == "ValueError")
    }

    @Test func aRedeliveryContinuesAfterTheLastWrite() async throws {
        let worker = try worker { context in
            #expect(try await context.session.isApplied() == context.message.deliveryInfo.redelivered)
            try await Self.increment(context)
            try await Self.increment(context)
            try Self.crash(context)
            return try await Self.increment(context)
        }
        #expect(try await worker.run(Visit(session_id: "a")) == 3)
    }

    @Test func aRejectedCreationDoesNotShiftLaterWrites() async throws {
        let worker = try worker { context in
            _ = try? await context.session.create(0)
            let count = try await Self.increment(context)
            try Self.crash(context)
            return count
        }
        #expect(try await worker.run(Visit(session_id: "a")) == 1)
        #expect(try await worker.run(Visit(session_id: "a")) == 2)
    }

    @Test func stepsTellConditionalWritesApart() async throws {
        let worker = try worker { context in
            if try await context.session.read(as: Int.self) == nil {
                try await context.session.create(10, step: "start")
            }
            try Self.crash(context)
            return try await Self.increment(context, step: "count")
        }
        #expect(try await worker.run(Visit(session_id: "a")) == 11)
    }

    @Test func aSkippedUpdateOfADeletedSessionFailsAndShiftsNoWrite() async throws {
        let worker = try worker { context in
            do {
                try await Self.increment(context)
                #expect(!context.message.deliveryInfo.redelivered)
            } catch let error as SharedStateError {
                #expect(error.kind == .missing && context.message.deliveryInfo.redelivered)
            }
            let existed = [try await context.session.delete(), try await context.session.delete()]
            #expect(existed == [true, false])
            try Self.crash(context)
            return try await Self.increment(context)
        }
        #expect(try await worker.run(Visit(session_id: "a")) == 1)
    }

    @Test func aRetryWritesAgain() async throws {
        let worker = try worker { context in
            let count = try await Self.increment(context)
            if context.retries == 0 { throw context.retry() }
            return count
        }
        #expect(try await worker.run(Visit(session_id: "a")) == 2)
    }

    @Test func aReusedCustomIDNeverLosesAWrite() async throws {
        let worker = try worker { context in
            try Self.crash(context)
            return try await Self.increment(context)
        }
        var options = SendOptions(session: "a")
        options.id = "nightly"
        #expect(try await worker.run(Visit(), options) == 1)
        #expect(try await worker.run(Visit(), options) == 2)
    }

    @Test func aSessionChoosesThePartition() async throws {
        let worker = try worker(Self.partitioned) { $0.partition ?? -1 }
        // int(md5('agent-1')) % 10 and int(md5('7')) % 10, computed by Python
        #expect(try await worker.run(Visit(session_id: "agent-1")) == 2)
        #expect(try await worker.run(Visit(), SendOptions(session: "7")) == 5)
        #expect(try await worker.run(Signature(Visit.name, kwargs: ["session_id": "agent-1"])) == 2)
        var options = SendOptions()
        options.headers["agent_id"] = 7
        #expect(try await worker.run(Visit(session_id: "agent-1"), options) == 5)
    }

    @Test func aStaleOwnersTaskIsRequeuedWithoutWriting() async throws {
        let worker = try worker(Self.partitioned) { try await Self.increment($0) }
        let identity = TaskWrite.Identity(writer: "a later owner", step: "", number: 0, isRepeat: false)
        var write = TaskWrite(.write(Array("5".utf8)), if: .any, ttl: .standard, identity: identity)
        write.fence = 200
        _ = try await worker.celery.stateStorage.documents(.session).commit("7", write)

        worker.celery.sessionHost.confirm([5], at: 100)
        let stale = try await worker.attempt(Visit(session_id: "7"))
        #expect(worker.waiting.map(\.id) == [stale.id])
        #expect(try await worker.celery.sessions.read("7", as: Int.self)?.value == 5)
        #expect(worker.celery.sessionHost.counts?.stale == 1)

        worker.celery.sessionHost.confirm([5], at: 300)
        #expect(try await worker.attempt(id: stale.id).ending == .succeeded(6))
    }
}
