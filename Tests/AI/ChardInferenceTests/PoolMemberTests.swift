import ChardAIClients
import Logging
import Synchronization
import Testing

@testable import ChardInference

/// A server that never begins an answer, and whose checks time out when told to.
private final class StuckServer: ModelServer {
    let address = "http://stuck"
    let isAlive = Atomic(true)
    let calls = Atomic(0)

    func models() async throws -> [String] {
        guard isAlive.load(ordering: .relaxed) else { throw ModelServerError.timedOut(after: .seconds(5)) }
        return ["m"]
    }

    func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        if case .prompt("begin", _) = request.input { onPiece(ModelPiece(text: "a")) }
        calls.add(1, ordering: .relaxed)
        try await Task.sleep(for: .seconds(3600))
        return ModelCompletion(text: "", finishReason: "")
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        calls.add(1, ordering: .relaxed)
        try await Task.sleep(for: .seconds(3600))
        return ModelEmbeddings(vectors: [])
    }
}

@Suite("Calls that wait for their answer to begin", .timeLimit(.minutes(5)))
struct PoolMemberTests {
    private let server = StuckServer()
    private let member: PoolMember

    init() {
        let logger = Logger(label: "test")
        let breaker = SharedBreaker(name: "b", store: nil, settings: BreakerSettings(), logger: logger)
        member = PoolMember(number: 0, server: server, breaker: breaker)
    }

    private func call(_ prompt: String) -> Task<ModelCompletion, any Error> {
        Task { [member] in
            try await member.complete(ModelRequest(model: "m", input: .prompt(prompt, system: nil))) { _ in }
        }
    }

    private func waitForCalls(_ count: Int) async throws {
        while server.calls.load(ordering: .relaxed) < count { try await Task.sleep(for: .milliseconds(1)) }
    }

    @Test func theyEndWhenTheServerAnswersNoChecks() async throws {
        let call = call("wait")
        let embedding = Task { [member] in try await member.embed(["a"], model: "m") }
        try await waitForCalls(2)
        await member.check()
        server.isAlive.store(false, ordering: .relaxed)
        await member.check()
        #expect(member.findings.silences == 1)
        await member.check()
        await #expect(throws: ModelServerError.self) { try await call.value }
        await #expect(throws: ModelServerError.self) { try await embedding.value }
    }

    @Test func onesThatHaveBegunGoOn() async throws {
        let call = call("begin")
        try await waitForCalls(1)
        server.isAlive.store(false, ordering: .relaxed)
        for _ in 0..<3 { await member.check() }
        call.cancel()
        await #expect(throws: CancellationError.self) { try await call.value }
    }
}
