import ChardRedis
import Foundation
import Testing

@testable import ChardState

/// The shared state in a real Redis Cluster: every kind of key, on whichever node it belongs to.
@Suite(.enabled(if: cluster != nil, "CHARD_TEST_REDIS_CLUSTER is not set"), .timeLimit(.minutes(5)))
struct StateInClusterTests {
    private func store(_ body: (StateStore) async throws -> Void) async throws {
        try await StateUnderTest.store(RedisURL(try #require(cluster))) { try await body($0) }
    }

    @Test func sessionsAreMadeChangedAndWatched() async throws {
        try await store { store async throws in
            let watch = try await store.watch(.session, nil)
            var events = watch.events.makeAsyncIterator()
            for number in 0..<20 {
                let id = StateUnderTest.name("\(number)")
                let made = try await store.sessions.create(id, .text("{}"))
                let changed = try await store.sessions.replace(made, with: .text(#"{"n": 1}"#))
                #expect(try await store.sessions.read(id) == changed)
                #expect(try await store.sessions.delete(id))
                // Other tests write sessions at the same time.
                var changes: [StateChange.Kind] = []
                while changes.count < 3 {
                    guard case .changed(let change) = try await watch.next(&events), change.name == id else { continue }
                    changes.append(change.change)
                }
                #expect(changes == [.created, .updated, .deleted])
            }
        }
    }

    @Test func bulkCreationsAndTaskWritesReachEveryNode() async throws {
        try await store { store async throws in
            let many = (0..<30).map { (name: StateUnderTest.name("\($0)"), data: [UInt8].text("1")) }
            #expect(try await store.sessions.createMany(many).isEmpty)
            let identity = TaskWrite.Identity(writer: "task", step: "", number: 0, isRepeat: true)
            for (name, _) in many {
                _ = try await store.sessions.commit(name, TaskWrite(.delete, if: .any, ttl: .standard, identity: identity))
                let loaded = try await store.sessions.load(name, checking: identity)
                #expect(loaded.isApplied && loaded.document == nil)
            }
        }
    }

    @Test func weightsAndCounts() async throws {
        try await store { store async throws in
            for number in 0..<5 {
                let model = StateUnderTest.name("\(number)")
                try await store.models.store(model, [UInt8](repeating: 7, count: 2_000_000))
                #expect(try await store.models.load(model)?.data.count == 2_000_000)
                #expect(try await store.models.delete(model))
                let name = try MetricName(service: "test", metric: model)
                store.metrics.counter(name).increment(by: 3)
                try await store.metrics.flush()
                #expect(try await store.metrics.read(name).total == 3)
            }
        }
    }
}

private let cluster = ProcessInfo.processInfo.environment["CHARD_TEST_REDIS_CLUSTER"]
