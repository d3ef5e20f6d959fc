import ChardAIClients
import ChardTestWaiting
import Logging
import Synchronization
import Testing

@testable import ChardInference

private final class RestartingServer: ModelServer {
    let address = "http://restarting"
    let isUp = Atomic(true)

    func models() async throws -> [String] {
        guard isUp.load(ordering: .relaxed) else { throw ModelServerError.unreachable("connection refused") }
        return ["m"]
    }

    func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        ModelCompletion(text: "", finishReason: "stop")
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings { ModelEmbeddings(vectors: []) }
}

@Suite(.timeLimit(.minutes(5))) struct BreakerRecoveryTests {
    private let server = RestartingServer()
    private let member: PoolMember
    private let pool: InstancePool

    init() async {
        var settings = BreakerSettings()
        settings.minimumCalls = 1
        settings.openFor = .seconds(3600)
        let breaker = SharedBreaker(name: "b", store: nil, settings: settings, logger: Logger(label: "test"))
        member = PoolMember(number: 0, server: server, breaker: breaker)
        pool = InstancePool([member])
        await member.check()
    }

    private func lease() async -> InstanceLease? { await pool.lease("m", tried: []) }

    /// Opens the breaker during an outage that no periodic health check sees.
    private func restart() async throws {
        server.isUp.store(false, ordering: .relaxed)
        try await #require(await lease()).end(success: false)
        try await eventually("the failed call causes a health check") { member.findings.isHealthy == false }
        await member.check()
        #expect(await lease() == nil)
        server.isUp.store(true, ordering: .relaxed)
        await member.check()
    }

    @Test func aServerThatIsBackGetsOneTrialCall() async throws {
        try await restart()
        let trial = try #require(await lease())
        #expect(await lease() == nil)
        await trial.end(success: true)
        #expect(member.breaker.admission == .allowed)
    }

    @Test func aFailedTrialCallOpensTheBreakerForItsFullTime() async throws {
        try await restart()
        try await #require(await lease()).end(success: false)
        for _ in 0..<3 { await member.check() }
        #expect(await lease() == nil)
    }

    @Test func healthChecksDoNotResetTheBreakerOfAServerThatFailsCalls() async throws {
        try await #require(await lease()).end(success: false)
        for _ in 0..<3 { await member.check() }
        #expect(await lease() == nil)
    }
}
