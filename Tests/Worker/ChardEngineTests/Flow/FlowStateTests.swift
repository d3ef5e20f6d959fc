import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

/// Nothing with a limit begins for seconds when Redis has forgotten a queue, so a new queue must not be taken for one.
struct FlowStateTests {
    private let gate = FlowState(Celery(configuration: WorkerConfiguration()))

    @Test func anAnswerFromBeforeTheOpeningOpensNothing() async throws {
        try await gate.opening("a", wasKnown: false) {}
        try await gate.opening("a", wasKnown: false) { Issue.record("opened twice") }
    }

    @Test func aForgottenQueueIsOpenedAgain() async throws {
        gate.markRegistered("a")
        try await confirmation { opened in try await gate.opening("a", wasKnown: true) { opened() } }
    }

    @Test func aQueueIsKnownOnlyOnceRedisHasIt() async throws {
        try? await gate.opening("a", wasKnown: false) { throw CancellationError() }
        #expect(gate.registeredQueues.isEmpty)
        try await gate.opening("a", wasKnown: false) { #expect(gate.registeredQueues.isEmpty) }
        #expect(gate.registeredQueues == ["a"])
    }
}
