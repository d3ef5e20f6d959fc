import CeleryWorker
import ChardRedis
import ChardTestClock
import Synchronization
import Testing

@testable import ChardGateway

struct GatewayTimingTests {
    @Test func aCallToAFrozenServerFailsAtTheDeadline() async throws {
        let clock = VirtualClock()
        let hasFailed = Atomic(false)
        clock.spawn {
            do {
                try await withDeadline(.seconds(2), "test", clock: clock) { try await clock.sleep(for: .seconds(60)) }
            } catch {
                hasFailed.store(error is CeleryError, ordering: .relaxed)
            }
        }
        #expect(try await clock.around(.seconds(2)) { hasFailed.load(ordering: .relaxed) } == [false, true])
    }

    @Test func webhookRetriesFollowTheDefaultScheduleWithAFifthOfJitter() throws {
        let policy = WebhookPolicy()
        for (index, seconds) in [5, 60, 300, 1800, 7200, 18_000, 36_000].enumerated() {
            let delay = try #require(policy.delay(afterAttempt: index + 1, requested: nil))
            #expect((Duration.seconds(seconds) ... .milliseconds(seconds * 1200)).contains(delay))
        }
        #expect(policy.delay(afterAttempt: 8, requested: nil) == nil)
    }
}

/// Rules that all replicas share follow Redis' clock.
@Suite(.needsRedis) struct SharedTimingTests {
    private let context: GatewayContext

    init() throws { context = try AccessFixture.context("timeout: 30s\nclients: {shop: {}}") }

    /// Runs a real script of the webhook queue, to which Redis reports this time, in milliseconds.
    ///
    /// - Returns: The number of items in the reply.
    @discardableResult
    private func run(_ script: RedisScript, at time: Int, _ arguments: any RedisArgument...) async throws -> Int {
        let source = """
            local server = redis
            local redis = {call = function(command, ...)
              if command == 'TIME' then return {\(1_800_000_000 + time / 1000), \(time % 1000 * 1000)} end
              return server.call(command, ...)
            end}
            \(script.source)
            """
        let prefix = context.prefix(of: "shop")
        let keys = [prefix + "waiting", prefix + "due"]
        return try await context.redis.evaluate(RedisScript(source), keys: keys, arguments: [prefix] + arguments).array?
            .count ?? 0
    }

    @Test func aWebhookIsAttemptedAgainAfterItsDelayOrItsLease() async throws {
        func claim(at time: Int) async throws -> Int {
            try await run(GatewayScripts.claimWebhookAttempts, at: time, 10, 20_000)
        }
        try await run(GatewayScripts.registerWebhooks, at: 0, "task:1", "url")
        try await run(GatewayScripts.enqueueWebhook, at: 0, "task:1", "body")
        #expect(try await claim(at: 0) == 1)
        try await run(GatewayScripts.settleWebhook, at: 100, "task:1", 1, "delivering", "HTTP 500", 5000)
        #expect(try await claim(at: 5099) == 0)
        #expect(try await claim(at: 5100) == 1)
        // The replica stops during this attempt.
        #expect(try await claim(at: 25_099) == 0)
        #expect(try await claim(at: 25_100) == 1)
    }

    @Test(arguments: [(0, 200), (30_000, 3000), (500_000, 10_000)])
    func aWebhooksTaskIsPolledAtATenthOfItsAge(age: Int, interval: Int) async throws {
        try await run(GatewayScripts.registerWebhooks, at: 0, "task:1", "url")
        #expect(try await run(GatewayScripts.claimWebhookChecks, at: age, 10) == 1)
        #expect(try await run(GatewayScripts.claimWebhookChecks, at: age + interval - 1, 10) == 0)
        #expect(try await run(GatewayScripts.claimWebhookChecks, at: age + interval, 10) == 1)
    }

    /// Redis expires the key itself, so the test reads its expiry between two readings of Redis' clock.
    @Test func anIdempotencyKeyExpiresAfterTheRetention() async throws {
        func now() async throws -> Int {
            let time = try await context.redis.send(RedisCommand("TIME")).array?.compactMap { Int($0.text ?? "") } ?? []
            try #require(time.count == 2)
            return time[0] * 1000 + time[1] / 1000
        }
        let ledger = TaskLedger(context, retention: .seconds(600))
        let key = IdempotencyKey("k", body: [:])
        let due = Timestamp(microsecondsSince1970: 0)
        let entry = TaskLedger.Entry(id: TaskID.make(), task: "t", environment: "", lifetime: .seconds(900), due: due)
        let before = try await now()
        _ = try await ledger.admit([entry], key: key, client: "shop", limits: "")
        let after = try await now()
        let command = RedisCommand("PEXPIRETIME", key: context.prefix(of: "shop") + "key:" + key.name)
        let expiry = try #require(try await context.redis.send(command).integer)
        #expect((before...after).contains(expiry - 600_000))
    }
}
