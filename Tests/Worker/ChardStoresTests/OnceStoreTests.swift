import CeleryProtocol
import ChardRedis
import ChardStores
import ChardTestSettings
import OrderedCollections
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings
@testable import ChardStores

/// Who may run a step, on a real Redis.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct OnceStoreTests {
    private let name = ServersUnderTest.name()

    private func step(_ token: String, tenant: Int? = nil) -> OnceStep {
        var step = OnceStep(name: name, token: token, lifetime: .seconds(60))
        if let tenant { step.owner = StepOwner { $0 == "tenant_id" ? .some(.int(tenant)) : .none } }
        return step
    }

    private func doubts(_ store: OnceStore) async throws -> [DoubtfulStep] {
        try await store.stepsInDoubt().filter { $0.name == name }
    }

    private func withStore(
        leaseDuration: Duration = .seconds(15),
        _ body: @Sendable (OnceStore) async throws -> Void
    ) async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let store = OnceStore(client: results.client, results: results.commands, leaseDuration: leaseDuration)
        try await body(store)
        _ = try await store.client.send(RedisCommand("DEL", key: store.key(name)))
    }

    @Test func oneOfManyMayRunAndItsAnswerIsKept() async throws {
        try await withStore { store in
            let states = try await withThrowingTaskGroup(of: OnceState.self) { group in
                for number in 0..<20 { group.addTask { try await store.begin(step("\(number)"), takingOver: nil) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(states.filter { $0 == .mayRun }.count == 1 && states.filter { $0 == .isRunning }.count == 19)
            #expect(try await store.finish(step("a"), answer: [1]) == [1])
            #expect(try await store.finish(step("b"), answer: [2]) == [1], "the first answer counts")
            #expect(try await store.begin(step("c"), takingOver: "a") == .done([1]))
            let lifetime = try await store.client.send(RedisCommand("TTL", key: store.key(name)))
            #expect((55...60).contains(lifetime.integer ?? 0))
        }
    }

    @Test func whoseRunIsNotHeardOfIsInDoubt() async throws {
        try await withStore(leaseDuration: .milliseconds(1)) { store in
            #expect(try await store.begin(step("dead"), takingOver: nil) == .mayRun)
            while try await store.begin(step("next"), takingOver: nil) == .isRunning {}
            #expect(try await store.begin(step("next"), takingOver: nil) == .inDoubt(token: "dead"))
            #expect(try await store.begin(step("next"), takingOver: "dead") == .mayRun)
            // The dead one was only slow: it changes nothing any more.
            try await store.leave(step("dead"))
            #expect(try await store.begin(step("last"), takingOver: nil) != .mayRun)
        }
    }

    @Test func aRunMayRepeatItsStartUntilItIsInDoubt() async throws {
        try await withStore { store in
            for _ in 0..<2 { #expect(try await store.begin(step("a"), takingOver: nil) == .mayRun) }
            #expect(try await store.begin(step("b"), takingOver: nil) == .isRunning)
            try await store.doubt(step("a"), reason: "a test")
            #expect(try await store.begin(step("a"), takingOver: nil) == .inDoubt(token: "a"))
        }
    }

    @Test func whatDidNotTakePlaceRunsAgain() async throws {
        try await withStore { store in
            #expect(try await store.begin(step("a"), takingOver: nil) == .mayRun)
            try await store.leave(step("a"))
            #expect(try await store.begin(step("b"), takingOver: nil) == .mayRun)
            try await store.doubt(step("b"), reason: "a test")
            #expect(try await store.begin(step("c"), takingOver: nil) == .inDoubt(token: "b"))
            #expect(try await store.begin(step("c"), takingOver: "a") == .inDoubt(token: "b"), "it checked another run")
        }
    }

    @Test func tenantsShareOnlyTheStepsOfFormat3() async throws {
        try await withStore { store in
            #expect(try await store.begin(step("a"), takingOver: nil) == .mayRun)
            _ = try await store.finish(step("a"), answer: [1])
            #expect(try await store.begin(step("b", tenant: 7), takingOver: nil) == .mayRun)
            _ = try await store.finish(step("b", tenant: 7), answer: [7])
            _ = try await store.client.send(RedisCommand("HDEL", key: store.key(name), "format"))
            #expect(try await store.begin(step("c", tenant: 8), takingOver: nil) == .done([1]))
            #expect(try await store.begin(step("d", tenant: 7), takingOver: nil) == .done([7]))
        }
    }

    private func child(_ token: String, tenant: Int) -> OnceStep {
        let headers: CeleryMap = ["tenant_id": .int(tenant), "chard_inherited": "tenant_id"]
        var step = step(token)
        step.owner = StepOwner { headers[$0] }
        return step
    }

    @Test func anInheritedOwnerSharesAStepWithItsParentAndWithTasksWithoutOne() async throws {
        try await withStore { store in
            #expect(try await store.begin(child("a", tenant: 7), takingOver: nil) == .mayRun)
            _ = try await store.finish(child("a", tenant: 7), answer: [7])
            #expect(try await store.begin(step("b", tenant: 7), takingOver: nil) == .done([7]))
            #expect(try await store.begin(step("c"), takingOver: nil) == .done([7]))
            #expect(try await store.begin(child("d", tenant: 8), takingOver: nil) == .mayRun)
            try await store.leave(child("d", tenant: 8))
            // As format 4 stored the step of a task that another one had sent.
            _ = try await store.client.send(RedisCommand("HDEL", key: store.key(name), "heir"))
            #expect(try await store.begin(child("e", tenant: 8), takingOver: nil) == .done([7]))
        }
    }

    @Test func aDoubtOfFormat3IsListedOnceATaskHasFoundIt() async throws {
        try await withStore { store in
            _ = try await store.client.send(RedisCommand("HSET", key: store.key(name), "token", "old", "until", 1))
            #expect(try await store.begin(step("a", tenant: 7), takingOver: nil) == .inDoubt(token: "old"))
            #expect(try await doubts(store).map(\.id) == ["old"])
            #expect(try await store.begin(step("a", tenant: 7), takingOver: "old") == .mayRun)
            _ = try await store.finish(step("a", tenant: 7), answer: [1])
            #expect(try await store.begin(step("b", tenant: 7), takingOver: nil) == .done([1]))
            #expect(try await doubts(store).isEmpty)
        }
    }

    @Test func onlyTheRunThatWasListedIsResolved() async throws {
        try await withStore(leaseDuration: .seconds(600)) { store in
            #expect(try await store.begin(step("a", tenant: 7), takingOver: nil) == .mayRun)
            #expect(try await doubts(store).isEmpty, "it is running")
            try await store.doubt(step("a", tenant: 7), reason: "a timeout")
            try await store.renew(step("a", tenant: 7))
            let first = try #require(await doubts(store).first)
            #expect(first.tenant == "7" && first.reason == "a timeout" && first.since != nil)
            #expect(try await store.resolve(first, answer: nil))

            #expect(try await store.begin(step("b", tenant: 7), takingOver: nil) == .mayRun)
            try await store.doubt(step("b", tenant: 7), reason: "a timeout")
            #expect(try await !store.resolve(first, answer: nil))
            let second = try #require(await doubts(store).first)
            #expect(try await store.resolve(second, answer: [49]))
            #expect(try await !store.resolve(second, answer: nil))
            #expect(try await store.begin(step("c", tenant: 7), takingOver: nil) == .done([49]))
            #expect(try await doubts(store).isEmpty)
        }
    }
}
