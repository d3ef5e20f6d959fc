import CeleryWorker
import ChardIO
import ChardRedis
import ChardStores
import Foundation
import Testing

@testable import ChardClient
@testable import ChardGateway

@Suite struct InFlightTaskTests {
    private func isOver(_ entry: String, _ progress: InFlightTask.Progress, purged: Int? = nil) -> Bool {
        InFlightTask(id: "1", entry: entry).isOver(progress, purged: purged, timeout: .seconds(10), now: 20_000)
    }

    @Test func everyEndReleasesATask() {
        #expect(isOver("15000  q", .ended))
        #expect(isOver("10000  q", .running), "timed out")
        #expect(isOver("15000  q", .unknown, purged: 16_000))
        #expect(isOver("damaged", .unknown))
    }

    @Test func tasksThatCanStillRunCount() {
        #expect(!isOver("15000  q", .unknown))
        #expect(!isOver("10001  q", .running), "a millisecond before the timeout")
        #expect(!isOver("15000  q", .running, purged: 16_000))
        #expect(!isOver("15000  q", .unknown, purged: 14_000), "sent after the purge")
        #expect(!isOver("90000  q", .unknown, purged: 16_000), "a purge keeps delayed tasks")
    }
}

@Suite(.needsRedis)
struct LimitsInRedisTests {
    /// One client under a key prefix of its own, with a clock that the test sets.
    private struct Bench {
        private static let source = """
            -- include: count_usage
            -- include: refund_usage
            local tasks = {}
            for i = 4, #ARGV do tasks[i - 3] = {id = ARGV[i], environment = '', queue = 'q'} end
            if ARGV[1] == 'refund' then return refund_usage(KEYS[1], tonumber(ARGV[3]), tasks) end
            return {count_usage(KEYS[1], ARGV[2], tonumber(ARGV[3]), tasks)}
            """
        private static let script = GatewayScripts.library.script(Array(source.utf8))

        let context: GatewayContext
        let client: GatewayClient

        init(_ limits: String) throws {
            context = try AccessFixture.context("timeout: 30s\nclients: {shop: {\(limits)}}")
            client = try #require(context.settings.access.clients["shop"])
        }

        /// `ok`, or the reason and the milliseconds until a retry.
        func run(_ ids: [String], at now: Int) async throws -> String { try await run("admit", ids, at: now) }

        @discardableResult
        func run(_ operation: String, _ ids: [String], at now: Int) async throws -> String {
            let arguments: [any RedisArgument] = [operation, client.limits.argument, now] + ids
            let reply = try await context.redis.evaluate(
                Self.script,
                keys: [context.prefix(of: "shop")],
                arguments: arguments
            )
            guard let reason = reply.array?.first?.text else { return "ok" }
            return "\(reason) \(reply.array?.last?.integer ?? -1)"
        }
    }

    private let day = 20_000 * 86_400_000

    @Test func theRateAllowsABurstAndThenRefills() async throws {
        let bench = try Bench("rate: 2/s, burst: 3")
        #expect(try await bench.run(["a", "b", "c", "d"], at: day) == "batch 0")
        #expect(try await bench.run(["a", "b"], at: day) == "ok")
        #expect(try await bench.run([], at: day) == "ok")
        #expect(try await bench.run(["c"], at: day + 100) == "rate 400")
        #expect(try await bench.run(["c"], at: day + 499).hasPrefix("rate"))
        #expect(try await bench.run(["c"], at: day + 500) == "ok")
        #expect(try await bench.run(["a", "b", "c"], at: day + 60_000) == "ok")
        #expect(try await bench.run([], at: day + 60_000) == "rate 500", "idle time adds no more than the burst")
    }

    @Test func theQuotaCountsOnlyAcceptedTasksAndResetsAtMidnight() async throws {
        let bench = try Bench("quota: 3/d")
        #expect(try await bench.run(["a", "b"], at: day - 5000) == "ok")
        #expect(try await bench.run(["c", "d"], at: day - 5000) == "quota 5000")
        try await bench.run("refund", ["b"], at: day - 5000)
        #expect(try await bench.run(["c", "d"], at: day - 5000) == "ok")
        #expect(try await bench.run([], at: day - 5000) == "ok", "a replay needs no quota")
        #expect(try await bench.run(["e"], at: day - 1) == "quota 1")
        #expect(try await bench.run(["e", "f", "g"], at: day) == "ok")
    }

    @Test func processesCountAgainstTheQuota() async throws {
        let bench = try Bench("quota: 1/d, max_in_flight: 1")
        let limits = Limits(bench.context)
        try await limits.countStart(by: bench.client)
        await limits.refundStart(by: bench.client)
        try await limits.countStart(by: bench.client)
        let problem = await AccessFixture.problem { try await limits.countStart(by: bench.client) }
        #expect(problem?.kind == .quotaExceeded && problem?.retryAfter != nil)
    }

    @Test func aSweepReleasesEndedAndPurgedTasks() async throws {
        let bench = try Bench("max_in_flight: 5")
        let celery = bench.context.celery
        let now = Int(WallClock.microseconds / 1000)
        let results = try #require(celery.results)
        let key = bench.context.prefix(of: "shop") + "flight"
        let sweeper = InFlightSweeper(
            bench.context.redis,
            key: key,
            timeout: .seconds(3600),
            clock: bench.context.clock
        )
        func remaining() async throws -> [String] {
            #expect(try await sweeper.sweep { _ in celery })
            return try await results.client.send(RedisCommand("HKEYS", key: key)).array?.compactMap(\.text).sorted()
                ?? []
        }
        #expect(try await bench.run(["done", "failed", "odd", "retrying", "waiting"], at: now) == "ok")
        #expect(try await bench.run(["next"], at: now) == "flight 1000")
        let states = [
            "done": #"{"status": "SUCCESS"}"#, "failed": #"{"status": "FAILURE"}"#, "retrying": #"{"status": "RETRY"}"#,
            "odd": #"{"result": 1, "status": "SUCCESS", "task_id": "odd"}"#,
        ]
        for (id, state) in states {
            _ = try await results.client.send(RedisCommand("SET", key: results.commands.key(of: id), state, "EX", 600))
        }
        #expect(try await remaining() == ["retrying", "waiting"])
        await celery.notePurge(of: "q")
        #expect(try await remaining() == ["retrying"])
    }

    @Test(arguments: [nil, IdempotencyKey("k", body: [:])], [true, false])
    func anAbandonedRequestLeavesNothingInEitherOrder(_ key: IdempotencyKey?, _ isLate: Bool) async throws {
        let bench = try Bench("quota: 1/d, max_in_flight: 1")
        let ledger = TaskLedger(bench.context, retention: .seconds(600))
        let limits = bench.client.limits.argument
        func admits(_ id: String) async throws -> Bool {
            let due = Timestamp(microsecondsSince1970: 0)
            let entry = TaskLedger.Entry(id: id, task: "t", environment: "", lifetime: .seconds(600), due: due)
            guard case .admitted = try await ledger.admit([entry], key: key, client: "shop", limits: limits) else {
                return false
            }
            return true
        }
        let id = TaskID.make()
        if !isLate { #expect(try await admits(id)) }
        for _ in 0..<2 { try await ledger.abandon([id], key: key, client: "shop", limits: limits) }
        if isLate { #expect(try await !admits(id)) }
        #expect(try await ledger.records(of: [id], client: "shop") == [nil])
        #expect(try await admits(TaskID.make()))
    }

    @Test func aWithdrawnAttemptIsDiscardedAndALaterOneRuns() async throws {
        let bench = try Bench("")
        let results = try #require(bench.context.celery.results)
        let first = SendAttempt(number: 1, lifetime: .seconds(600))
        let second = SendAttempt(number: 2, lifetime: .seconds(600))
        #expect(try await first.withdraw("id", in: results))
        #expect(try await first.claim("id", in: results) == .duplicate)
        #expect(try await second.claim("id", in: results) == .first)
        #expect(try await !second.withdraw("id", in: results))
    }

    @Test func aRotationKeepsTheLifetime() async throws {
        let store = APIKeyStore(try Bench("").context)
        let id = try await store.create(client: "shop", note: "", lifetime: .seconds(9000)).key.id
        for (given, seconds) in [(nil, 9000.0), (nil, 9000), (.seconds(500), 500)] as [(Duration?, Double)] {
            let key = try await store.rotate(id, grace: .zero, lifetime: given).key
            #expect(abs(try #require(key.expires).secondsSince1970 - key.created.secondsSince1970 - seconds) < 60)
        }
    }

    @Test func aRotatedKeyOverlapsWithItsSuccessor() async throws {
        let store = APIKeyStore(try Bench("").context)
        let first = try await store.create(client: "shop", note: "web", lifetime: nil)
        let second = try await store.rotate(first.key.id, grace: .seconds(3600), lifetime: nil)
        #expect(try await store.all() == [second.old, second.key])
        #expect(second.old.expires != nil && !second.old.hasExpired && second.key.note == "web")
        let third = try await store.rotate(first.key.id, grace: .seconds(7200), lifetime: nil)
        #expect(third.old.expires == second.old.expires, "a rotation never extends a key's life")
        _ = try await store.revoke(first.key.id)
        #expect(try await store.find(first.key.id) == nil)
        await #expect(throws: GatewayError.self) { try await store.rotate(first.key.id, grace: .zero, lifetime: nil) }
    }
}
