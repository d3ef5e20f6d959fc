import CeleryProtocol
import ChardStores
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardMemory
@testable import ChardSettings
@testable import ChardStores

/// Messages that share a task ID share a lease. Each must run, in Redis and in memory.
struct LeaseIdentityTests {
    private struct Leases {
        let ledger: any LeaseLedger
        let results: any ResultStore
        let lease: Lease

        func take(_ digest: UInt64, _ origin: Lease.Origin) async throws -> Lease.Acquisition {
            var request = Lease.Request(
                lease,
                token: TaskID.make(),
                identity: MessageIdentity(taskID: lease.taskID, digest: digest),
                message: Lease.Message(properties: [0, 0], body: [UInt8(digest)]),
                worker: "w"
            )
            request.origin = origin
            request.mostStarts = 5
            return try await ledger.take(request)
        }

        func confirm(_ digest: UInt64) async throws {
            try await ledger.confirm(lease, of: MessageIdentity(taskID: lease.taskID, digest: digest))
        }

        func succeed(fence: Int) async throws {
            let document = ResultDocument(taskID: lease.taskID, status: .success, result: Array("1".utf8))
            #expect(try await ledger.store(document, lease.with(fence: fence)))
            try await ledger.end(lease.with(fence: fence), success: true)
        }

        func handBack(fence: Int) async throws {
            _ = try await ledger.claim(lease.with(fence: fence), counts: true)
            try await ledger.markQueued(lease.with(fence: fence), fence: fence + 1)
        }
    }

    private func use(_ kind: StoreUnderTest, _ body: (Leases) async throws -> Void) async throws {
        try await kind.use { (_, store, id) async throws in
            var results = store
            if var memory = store as? MemoryResults {
                memory.hasLeases = true
                results = memory
            }
            let ledger = try #require(results.leases(WorkerConfiguration()))
            try await body(Leases(ledger: ledger, results: results, lease: Lease(taskID: id, retries: 0, queue: id)))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aSecondMessageWaitsAndThenRuns(kind: StoreUnderTest) async throws {
        try await use(kind) { leases in
            #expect(try await leases.take(1, .new) == .taken(fence: 1, starts: 1))
            try await leases.confirm(1)
            for digest in [UInt64(1), 2] { #expect(try await leases.take(digest, .redelivered) == .isBusy) }
            #expect(try await leases.take(1, .resent) == .isDuplicate)
            try await leases.succeed(fence: 1)
            #expect(try await leases.take(1, .redelivered) == .taken(fence: 2, starts: 1, isIDReused: true))
        }
    }

    @Test(arguments: StoreUnderTest.available) func anEarlierSuccessDoesNotEndACopy(kind: StoreUnderTest) async throws {
        try await use(kind) { leases in
            _ = try await leases.take(1, .new)
            try await leases.succeed(fence: 1)
            _ = try await leases.take(2, .new)
            try await leases.handBack(fence: 2)
            let taking = try await leases.take(2, .copy(fence: 3, starts: 1))
            #expect(taking == .taken(fence: 4, starts: 2, isIDReused: true))
        }
    }

    @Test(arguments: StoreUnderTest.available) func onlyItsOwnSuccessEndsACopy(kind: StoreUnderTest) async throws {
        try await use(kind) { leases in
            let success = ResultDocument(taskID: leases.lease.taskID, status: .success, result: Array("1".utf8))
            _ = try await leases.take(1, .new)
            try await leases.results.store(success)
            try await leases.handBack(fence: 1)
            let taking = try await leases.take(1, .copy(fence: 2, starts: 1))
            #expect(taking == .taken(fence: 3, starts: 2, isIDReused: true))
            #expect(try await leases.ledger.store(success, leases.lease.with(fence: 3)))
            try await leases.handBack(fence: 3)
            #expect(try await leases.take(1, .copy(fence: 4, starts: 2)) == .hasSucceeded)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aQueuedCopyOutlivesAnother(kind: StoreUnderTest) async throws {
        try await use(kind) { leases in
            let copy = Lease.Origin.copy(fence: 2, starts: 1)
            _ = try await leases.take(1, .new)
            try await leases.handBack(fence: 1)
            #expect(try await leases.take(2, .new) == .taken(fence: 3, starts: 1))
            #expect(try await leases.take(1, copy) == .isBusy)
            try await leases.succeed(fence: 3)
            #expect(try await leases.take(1, copy) == .taken(fence: 4, starts: 2, isIDReused: true))
            #expect(try await leases.take(1, copy) == .isDuplicate)
        }
    }
}
