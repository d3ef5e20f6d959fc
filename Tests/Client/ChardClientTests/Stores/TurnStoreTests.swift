import ChardTestSettings
import Testing

@testable import ChardClient

/// Redis and memory give out a server's turns in the same order.
struct TurnStoreTests {
    private struct Server {
        let store: any HoldStore
        let name: String
        var maxCalls = 1
        /// Nothing expires by itself, however slow the machine is.
        var lease = Duration.seconds(3600)
        var claimLifetime = Duration.seconds(3600)

        @discardableResult
        func ask(
            _ worker: String,
            held: Int = 0,
            wanted: Int = 1,
            priority: Int = 0,
            tenant: String = "a b",
            waited: Int = 0
        ) async throws -> Int {
            var request = TurnRequest(server: name, worker: worker, maxCalls: maxCalls, held: held)
            request.wanted = wanted
            request.priority = priority
            request.tenant = tenant
            request.waited = .seconds(waited)
            request.lease = lease
            request.claimLifetime = claimLifetime
            return try await store.takeTurns(request)
        }
    }

    @Test(arguments: StoreUnderTest.available) func allWorkersShareOneBound(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let server = Server(store: store, name: name, maxCalls: 4)
            #expect(try await server.ask("one", wanted: 3) == 3)
            // The reply was lost, so the worker repeats its request.
            #expect(try await server.ask("one", wanted: 3) == 3)
            #expect(try await server.ask("two", wanted: 3) == 1)
            #expect(try await server.ask("two", held: 1, wanted: 2) == 0)
            try await server.ask("one", held: 1, wanted: 0)
            #expect(try await server.ask("two", held: 1, wanted: 2) == 2)
        }
    }

    @Test(arguments: StoreUnderTest.available) func anotherTenantOrAHigherPriorityGoesFirst(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, name) async throws in
            let server = Server(store: store, name: name)
            #expect(try await server.ask("one") == 1)
            #expect(try await server.ask("two", tenant: "\t") == 0)
            #expect(try await server.ask("one", waited: 60) == 0)
            #expect(try await server.ask("three", priority: -1, tenant: "new", waited: 60) == 0)
            #expect(try await server.ask("four", priority: 1) == 1)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aLowPriorityStillGetsAShare(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let server = Server(store: store, name: name)
            var passes = -1
            while passes < 100, try await server.ask("high", priority: 10) == 1 {
                passes += 1
                #expect(try await server.ask("low", waited: 60) == 0)
            }
            #expect(passes == TurnLimits.maxPasses)
            #expect(try await server.ask("low", waited: 60) == 1)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aSilentWorkerLosesItsClaimAndItsTurns(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, name) async throws in
            var server = Server(store: store, name: name)
            #expect(try await server.ask("one") == 1)
            #expect(try await server.ask("two", priority: 1) == 0)
            #expect(try await server.ask("one") == 0)
            server.claimLifetime = .zero
            #expect(try await server.ask("one") == 1)
            #expect(try await server.ask("three") == 0)
            server.lease = .zero
            #expect(try await server.ask("three") == 1)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aBusyServerIsListed(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let wait = BusyServer(server: "vector store one", queue: name)
            try await store.markBusy([wait], for: .seconds(60))
            try await store.markBusy([wait], for: .milliseconds(1))
            #expect(try await store.busyServers().contains(wait))
        }
    }

    @Test func aLineKeepsItsServerInTheFieldOfItsRank() {
        var line = KeyedLine()
        line.server = "model a b"
        for rank in [nil, -3] {
            line.rank = rank
            #expect(FlowLine(FlowLine.keyed(line).text) == .keyed(line))
            #expect(line.text.split(separator: "\t", omittingEmptySubsequences: false).count == 8)
        }
    }
}
