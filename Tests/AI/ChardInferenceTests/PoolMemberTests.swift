import ChardAIClients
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
        calls.add(1, ordering: .relaxed)
        while case .prompt("stream", _) = request.input {
            onPiece(ModelPiece(text: "a"))
            try await Task.sleep(for: .milliseconds(1))
        }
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

    /// Returns a member that cancels its calls after this silence, if it is down.
    private func member(silence: Duration) -> PoolMember {
        var configuration = InferenceConfiguration()
        configuration.healthInterval = silence
        configuration.limits.silence = .zero
        return PoolMember(number: 0, server: server, configuration) { _ in }
    }

    private func call(_ prompt: String, at member: PoolMember) -> Task<ModelCompletion, any Error> {
        Task {
            try await member.complete(ModelRequest(model: "m", input: .prompt(prompt, system: nil))) { _ in }
        }
    }

    private func waitForCalls(_ count: Int) async throws {
        while server.calls.load(ordering: .relaxed) < count { try await Task.sleep(for: .milliseconds(1)) }
    }

    @Test func theyEndWhenTheServerAnswersNoChecks() async throws {
        let member = member(silence: .seconds(1))
        let call = call("wait", at: member)
        let embedding = Task { try await member.embed(["a"], model: "m") }
        try await waitForCalls(2)
        server.isAlive.store(false, ordering: .relaxed)
        let outage = await #expect(throws: ServerOutage.self) { try await call.value }
        #expect(outage?.mayBeCausedByCall == true)
        await #expect(throws: ServerOutage.self) { try await embedding.value }
    }

    @Test func onesThatHaveBegunGoOn() async throws {
        let member = member(silence: .seconds(60))
        let call = call("stream", at: member)
        try await waitForCalls(1)
        server.isAlive.store(false, ordering: .relaxed)
        await member.check()
        #expect(member.outage(for: "m") != nil)
        call.cancel()
        await #expect(throws: CancellationError.self) { try await call.value }
    }
}
