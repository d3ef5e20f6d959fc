import CeleryProtocol
import ChardRedis
import ChardTestSettings
@testable import ChardSettings
@testable import ChardStores
import Testing

@testable import ChardStores
@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine

/// Who has a task, on a real Redis: whatever happens, one worker, and of the others nothing counts.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct LeaseStoreTests {
    private let id = ServersUnderTest.name()
    private let queue = ServersUnderTest.name()
    private let message = Lease.Message(properties: [0, 0], body: Array("[[], {}, null]".utf8))

    private func withLeases(
        _ duration: Duration = .seconds(60),
        _ body: (LeaseStore, RedisResults) async throws -> Void
    ) async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let leases = LeaseStore(
            client: results.client,
            results: results.commands,
            duration: duration,
            virtualHost: "/"
        )
        try await body(leases, results)
        for key in [leases.key(id, 0), leases.index(queue), results.commands.key(of: id)] {
            _ = try await results.client.send(RedisCommand("DEL", key: key))
        }
    }

    private func hold() -> LeaseHold { LeaseHold(Lease(taskID: id, retries: 0, queue: queue)) }

    private func request(_ hold: LeaseHold) -> Lease.Request {
        Lease.Request(hold.lease, token: hold.token, identity: MessageIdentity(taskID: id), message: message, worker: "w")
    }

    private func take(
        _ hold: LeaseHold,
        _ leases: LeaseStore,
        copy: LeaseHeader? = nil,
        origin: Lease.Origin = .new,
        most: Int = 5
    ) async throws -> Lease.Acquisition {
        var request = request(hold)
        request.origin = copy.map { .copy(fence: $0.fence, starts: $0.starts) } ?? origin
        request.mostStarts = most
        let taking = try await leases.take(request)
        if case .taken(let fence, let starts, _) = taking { hold.take(fence: fence, starts: starts) }
        return taking
    }

    private func document(_ status: TaskState) -> ResultDocument {
        ResultDocument(taskID: id, status: status, result: Array("1".utf8))
    }

    @Test func oneOfManyTakesIt() async throws {
        try await withLeases { leases, _ in
            let taken = try await withThrowingTaskGroup { group in
                for _ in 0..<20 { group.addTask { try await take(hold(), leases, origin: .random() ? .new : .redelivered) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(taken.filter { $0 == .taken(fence: 1, starts: 1) }.count == 1)
            #expect(taken.filter { $0 == .isBusy }.count == 19)
        }
    }

    @Test func anAnswerThatWasLostIsGivenAgain() async throws {
        try await withLeases { leases, _ in
            let hold = hold()
            try #require(hold.isWaiting)
            for _ in 0..<2 { #expect(try await take(hold, leases) == .taken(fence: 1, starts: 1)) }
        }
    }

    @Test func oneOfManyWatchersMovesIt() async throws {
        try await withLeases(.milliseconds(1)) { leases, _ in
            let old = hold()
            _ = try await take(old, leases)
            let entry = old.lease
            while try await leases.due(queue).isEmpty {}
            #expect(try await leases.due(queue) == [entry])
            let slow = LeaseStore(
                client: leases.client,
                results: leases.results,
                duration: .seconds(60),
                virtualHost: "/"
            )
            let claims = try await withThrowingTaskGroup { group in
                for _ in 0..<20 { group.addTask { try await slow.claimLapsed(entry) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            let won = claims.filter { $0 == .claimed(fence: 2, starts: 1, message, worker: "w") }
            #expect(won.count == 1, "\(claims)")
            #expect(try await slow.renew(old.lease) == .lost)
            #expect(try await leases.store(document(.success), old.lease) == false)
            try await slow.markQueued(entry, fence: 2)
            #expect(try await leases.due(queue).isEmpty)
            // Two copies, because a confirm was lost, and the original once more.
            let next = hold()
            let copy = LeaseHeader(fence: 2, starts: 1)
            _ = try await leases.client.send(RedisCommand("HINCRBY", key: leases.key(id, 0), "receipt:0", -60_000))
            #expect(try await take(hold(), leases, origin: .redelivered) == .isDuplicate)
            #expect(try await take(next, slow, copy: copy) == .taken(fence: 3, starts: 2))
            #expect(try await take(hold(), leases, copy: copy) == .isDuplicate)
            #expect(try await leases.store(document(.progress), next.lease))
            #expect(try await leases.store(document(.failure), old.lease) == false)
        }
    }

    @Test func aClaimThatNobodyFinishedLapsesToo() async throws {
        try await withLeases(.milliseconds(1)) { leases, _ in
            let old = hold()
            _ = try await take(old, leases)
            let entry = old.lease
            for fence in 2...4 {
                var claim = try await leases.claimLapsed(entry)
                while case .notLapsed = claim { claim = try await leases.claimLapsed(entry) }
                #expect(claim == .claimed(fence: fence, starts: 1, message, worker: "w"))
            }
            // The first copy was published all the same; the last one counts.
            #expect(try await take(hold(), leases, copy: LeaseHeader(fence: 2, starts: 1)) == .isDuplicate)
            let last = LeaseHeader(fence: 4, starts: 1)
            #expect(try await take(hold(), leases, copy: last) == .taken(fence: 5, starts: 2))
        }
    }

    @Test func startsAreBounded() async throws {
        try await withLeases { leases, _ in
            var header: LeaseHeader?
            for start in 1...2 {
                let hold = hold()
                #expect(
                    try await take(hold, leases, copy: header, most: 2)
                        == .taken(fence: 2 * start - 1, starts: start)
                )
                guard case .claimed(let fence, let starts, _, _) = try await leases.claim(hold.lease, counts: true) else {
                    Issue.record("not claimed")
                    return
                }
                header = LeaseHeader(fence: fence, starts: starts)
            }
            #expect(try await take(hold(), leases, copy: header, most: 2) == .tooManyStarts(3))
        }
    }

    @Test func aStartThatWasHandedBackDoesNotCount() async throws {
        try await withLeases { leases, _ in
            let first = hold()
            _ = try await take(first, leases)
            #expect(
                try await leases.claim(first.lease, counts: false) == .claimed(fence: 2, starts: 0, message, worker: "w")
            )
            #expect(try await leases.claim(first.lease, counts: false) == .nothing, "it is not the holder's any more")
            #expect(
                try await take(hold(), leases, copy: LeaseHeader(fence: 2, starts: 0)) == .taken(fence: 3, starts: 1)
            )
        }
    }

    @Test func aTaskThatHasSucceededIsNotRunAgain() async throws {
        try await withLeases { leases, results in
            try await results.store(document(.success))
            #expect(try await take(hold(), leases, origin: .resent) == .hasSucceeded)
            #expect(try await take(hold(), leases) == .taken(fence: 1, starts: 1, isIDReused: true), "sent anew under the same id")
        }
    }

    @Test func aLeaseThatRedisHasForgottenIsPutBackOnce() async throws {
        try await withLeases { leases, _ in
            let first = hold()
            _ = try await take(first, leases)
            _ = try await leases.client.send(RedisCommand("DEL", key: leases.key(id, 0)))
            #expect(try await leases.renew(first.lease) == .unknown)
            #expect(try await leases.restore(request(first), starts: 1, isIDReused: false))
            #expect(try await leases.renew(first.lease) == .renewed)
            #expect(try await leases.restore(request(first), starts: 1, isIDReused: false) == false)
        }
    }

    @Test func anotherTryHasALeaseOfItsOwn() async throws {
        try await withLeases { leases, _ in
            _ = try await take(hold(), leases)
            let next = LeaseHold(Lease(taskID: id, retries: 1, queue: queue))
            #expect(try await take(next, leases) == .taken(fence: 1, starts: 1))
            _ = try await leases.client.send(RedisCommand("DEL", key: leases.key(id, 1)))
        }
    }
}
