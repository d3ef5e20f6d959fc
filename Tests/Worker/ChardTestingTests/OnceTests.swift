import CeleryWorker
import ChardTesting
import Synchronization
import Testing

private final class Bank: Sendable {
    struct Away: Error {}
    let charged = Mutex(0)
    /// How many of the first calls fail before anything is charged.
    let failures = Mutex(0)

    func charge() throws -> Int {
        let fails = failures.withLock { left in
            defer { left -= 1 }
            return left > 0
        }
        if fails { throw Away() }
        return charged.withLock { count in
            count += 1
            return count
        }
    }
}

private struct Pay: CeleryTask {
    typealias Output = Int
    static let name = "shop.pay"
    static let options = TaskOptions(retry: .on(Bank.Away.self, retries: 3, backoff: .exponential()))
    var order: Int
    var hangs = false
    var looks = false
}

@Suite(.timeLimit(.minutes(5)))
struct OnceTests {
    private let bank = Bank()
    private let worker: TestWorker

    init() throws {
        worker = try TestWorker { [bank] celery in
            celery.register(Pay.self) { task, context in
                let work = { () async throws -> Int in
                    let receipt = try bank.charge()
                    if task.hangs, context.message.deliveryInfo.redelivered == false {
                        try await Task.sleep(for: .seconds(3600))
                    }
                    return receipt
                }
                guard task.looks else { return try await context.once("pay-\(task.order)", work) }
                return try await context.once("pay-\(task.order)", work) {
                    bank.charged.withLock { $0 == 0 ? nil : $0 }
                }
            }
        }
    }

    @Test func theFirstAnswerCountsForAll() async throws {
        #expect(try await worker.run(Pay(order: 1)) == 1)
        #expect(try await worker.run(Pay(order: 1)) == 1)
        #expect(try await worker.run(Pay(order: 2)) == 2)
    }

    @Test func whatFailedRunsAgain() async throws {
        bank.failures.withLock { $0 = 2 }
        #expect(try await worker.run(Pay(order: 1)) == 1)
        #expect(bank.charged.withLock { $0 } == 1)
    }

    @Test(arguments: [true, false])
    func whatWasInterruptedIsInDoubt(looks: Bool) async throws {
        let running = try await worker.begin(Pay(order: 1, hangs: true, looks: looks))
        while bank.charged.withLock({ $0 }) == 0 { await Task.yield() }
        running.shutDown()
        let first = try await running.end
        #expect(first.ending == .interrupted)
        let second = try await worker.attempt(id: first.id)
        if looks {
            #expect(second.ending == .succeeded(1))
        } else {
            guard case .failed(let exception) = second.ending else {
                Issue.record("it ended as \(second.ending)")
                return
            }
            #expect(exception.type.hasSuffix("OnceError"))
        }
        #expect(bank.charged.withLock { $0 } == 1)
    }

    private func makeWorker(_ body: @escaping @Sendable (TaskContext) async throws -> Int) throws -> TestWorker {
        try TestWorker { celery in celery.register(Pay.self) { _, context in try await body(context) } }
    }

    @Test(arguments: [
        (OnceScope.client, [1, 2, 3, 4, 5, 2]), (.tenant, [1, 2, 3, 2, 1, 2]), (.global, [1, 1, 1, 1, 1, 1]),
    ])
    func aNameBelongsToItsTenantAndClient(scope: OnceScope, receipts: [Int]) async throws {
        let worker = try makeWorker { [bank] context in
            try await context.once("pay", scope: scope) { try bank.charge() }
        }
        let senders: [CeleryMap] = [
            [:], ["tenant_id": 7], ["tenant_id": 8], ["tenant_id": 7, "chard_client": "shop"], ["chard_client": "7"],
            ["tenant_id": "7"],
        ]
        for (headers, receipt) in zip(senders, receipts) {
            var options = SendOptions()
            options.headers = headers
            #expect(try await worker.run(Pay(order: 1), options) == receipt)
        }
    }

    @Test func theTasksThatATaskSendsInheritItsOwner() async throws {
        let seen = Mutex<[Int: [CeleryValue]]>([:])
        let worker = try TestWorker { [bank] celery in
            celery.register(Pay.self) { task, context in
                let names = ["tenant_id", "chard_client", "chard_inherited"]
                seen.withLock { $0[task.order] = names.map { context.message.header($0) ?? .null } }
                if task.order == 0 {
                    var other = SendOptions()
                    other.headers = ["tenant_id": 8]
                    try await context.send(Pay(order: 1))
                    try await context.send(Pay(order: 2), other)
                    try await context.send(chain(try Pay(order: 3).si, try Pay(order: 4).si))
                    try await context.send(chord([try Pay(order: 5).si], try Pay(order: 6).si))
                }
                return try await context.once("pay") { try bank.charge() }
            }
        }
        var options = SendOptions()
        options.headers = ["tenant_id": 7, "chard_client": "shop"]
        _ = try await worker.run(Pay(order: 0), options)
        _ = try await worker.runWaiting()
        var expected: [Int: [CeleryValue]] = [0: [7, "shop", .null], 2: [8, "shop", "chard_client"]]
        for order in [1, 3, 4, 5, 6] { expected[order] = [7, "shop", "tenant_id,chard_client"] }
        #expect(seen.withLock { $0 } == expected)
        #expect(bank.charged.withLock { $0 } == 2)
    }

    @Test func aDeclaredErrorLeavesTheStepInDoubt() async throws {
        let worker = try makeWorker { [bank] context in
            try await context.once("pay") { () async throws -> Int in
                _ = try bank.charge()
                throw Bank.Away()
            } inDoubt: {
                bank.charged.withLock { $0 }
            } doubtOn: { error in
                error is Bank.Away
            }
        }
        #expect(try await worker.run(Pay(order: 1)) == 1)
        #expect(bank.charged.withLock { $0 } == 1)
    }

    @Test func aStepWhoseAnswerCannotBeStoredIsDone() async throws {
        struct Unstorable: Codable {
            struct Failure: Error {}
            func encode(to encoder: any Encoder) throws { throw Failure() }
        }
        let worker = try makeWorker { [bank] context in
            _ = try await context.once("pay") { () async throws -> Unstorable in
                _ = try bank.charge()
                return Unstorable()
            } inDoubt: {
                nil
            }
            return 0
        }
        for _ in 0..<2 { await #expect(throws: TaskFailure.self) { try await worker.run(Pay(order: 1)) } }
        #expect(bank.charged.withLock { $0 } == 1)
    }

    @Test func aStepDoesNotWaitForItself() async throws {
        let worker = try makeWorker { context in
            try await context.once("pay") { try await context.once("pay") { 1 } }
        }
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run(Pay(order: 1)) }
        #expect(failure?.exception?.pythonString.contains("wait for itself") == true)
    }
}
