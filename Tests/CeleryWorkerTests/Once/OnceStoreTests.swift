import CeleryProtocol
import ChardRedis
import Testing

@testable import CeleryWorker
@testable import ChardClient
@testable import ChardConfig

/// Who may run a step, on a real Redis.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct OnceStoreTests {
    private let name = ServersUnderTest.name()

    private func step(_ token: String) -> OnceStep { OnceStep(name: name, token: token, lifetime: .seconds(60)) }

    private func withStore(
        patience: Duration = .seconds(15),
        _ body: @Sendable (OnceStore) async throws -> Void
    ) async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let store = OnceStore(client: results.client, results: results.commands, patience: patience)
        try await body(store)
        _ = try await store.client.send(RedisCommand("DEL", key: store.key(name)))
    }

    @Test func oneOfManyMayRunAndItsAnswerIsKept() async throws {
        try await withStore { store in
            let states = try await withThrowingTaskGroup(of: OnceState.self) { group in
                for number in 0..<20 { group.addTask { try await store.begin(step("\(number)"), takesOver: false) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(states.filter { $0 == .mayRun }.count == 1 && states.filter { $0 == .isRunning }.count == 19)
            #expect(try await store.finish(step("a"), answer: [1]) == [1])
            #expect(try await store.finish(step("b"), answer: [2]) == [1], "the first answer counts")
            #expect(try await store.begin(step("c"), takesOver: true) == .done([1]))
            let lifetime = try await store.client.send(RedisCommand("TTL", key: store.key(name)))
            #expect((55...60).contains(lifetime.integer ?? 0))
        }
    }

    @Test func whoseRunIsNotHeardOfIsInDoubt() async throws {
        try await withStore(patience: .milliseconds(1)) { store in
            #expect(try await store.begin(step("dead"), takesOver: false) == .mayRun)
            while try await store.begin(step("next"), takesOver: false) == .isRunning {}
            #expect(try await store.begin(step("next"), takesOver: false) == .inDoubt)
            #expect(try await store.begin(step("next"), takesOver: true) == .mayRun)
            // The dead one was only slow: it changes nothing any more.
            try await store.leave(step("dead"))
            #expect(try await store.begin(step("last"), takesOver: false) != .mayRun)
        }
    }

    @Test func whatDidNotTakePlaceRunsAgain() async throws {
        try await withStore { store in
            #expect(try await store.begin(step("a"), takesOver: false) == .mayRun)
            try await store.leave(step("a"))
            #expect(try await store.begin(step("b"), takesOver: false) == .mayRun)
            try await store.doubt(step("b"))
            #expect(try await store.begin(step("c"), takesOver: false) == .inDoubt)
        }
    }
}
