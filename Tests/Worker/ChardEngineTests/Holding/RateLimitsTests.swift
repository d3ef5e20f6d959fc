import CeleryProtocol
import ChardRabbitMQ
import ChardRedis
import ChardTestSettings
@testable import ChardSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine

/// Which limit holds.
struct RateLimitsTests {
    private let limits = RateLimits(results: nil, logger: .silent)

    private func known(_ options: TaskOptions = TaskOptions(), _ settings: TaskSettings? = nil) -> KnownTask {
        KnownTask(
            task: RegisteredTask(name: "t", options: options) { _ in [] },
            rules: TaskRules(queue: QueueSettings(name: "q"), task: options, settings: settings)
        )
    }

    @Test func theLayersOfALimit() throws {
        #expect(limits.limit(of: known()) == nil)
        let own = TaskOptions(rateLimit: "10/s", rateLimitScope: .cluster)
        #expect(limits.limit(of: known(own))?.rate.perSecond == 10)
        #expect(limits.limit(of: known(own))?.scope == .cluster)
        var settings = TaskSettings("t")
        settings.rateLimit = .on("60/m")
        settings.rateLimitScope = .worker
        #expect(limits.limit(of: known(own, settings))?.rate.perSecond == 1)
        #expect(limits.limit(of: known(own, settings))?.scope == .worker)
        settings.rateLimit = .off
        #expect(limits.limit(of: known(own, settings)) == nil)
        limits.set(task: "t", rateLimit: "5/s")
        #expect(limits.limit(of: known(own, settings))?.rate.perSecond == 5)
        #expect(limits.limit(of: known())?.rate.perSecond == 5)
        limits.set(task: "t", rateLimit: nil)
        #expect(limits.limit(of: known(own)) == nil)
    }

    @Test(
        arguments: [
            (0.0, -5), (0.02, -5), (0.04, -5), (0.07, -4), (0.3, -2), (0.5, -1), (0.7, -1), (0.9, 0), (1.0, 0),
            (7.0, 2), (7.8, 3),
            (9.0, 3),
        ]
    )
    func fineDetours(seconds: Double, level: Int) { #expect(DelayQueue.fineLevel(of: .seconds(seconds)) == level) }
}

/// The ledger that all workers share, on a real Redis.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct ClusterRateTests {
    @Test func tokensAreHandedOutOnce() async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let (first, second) = (ClusterRate(results: results), ClusterRate(results: results))
        let task = ServersUnderTest.name()
        let (key, hour) = (results.commands.globalPrefix + "chard-rate-\(task)", Int64(3_600_000_000_000))
        // Some time passes between the calls, but no minute.
        let almostAnHour = (hour - 60_000_000_000)...hour
        #expect(try await first.take(task, interval: hour, waited: 0) == nil)
        for rate in [second, first] {
            #expect(almostAnHour.contains(try #require(await rate.take(task, interval: hour, waited: hour))))
        }
        try await first.refund(task, interval: hour)
        #expect(try await second.take(task, interval: hour, waited: 0) == nil)
        _ = try await results.client.send(RedisCommand("SET", key: key, "9000000000000000.00 3600000000.0"))
        #expect(try await first.take(task, interval: hour, waited: 0) == hour, "an earlier release has booked a backlog")
        #expect(try await first.take(task, interval: 500_000_000, waited: 0) == nil, "another limit starts again")
        let lifetime = try await results.client.send(RedisCommand("PTTL", key: key)).integer ?? 0
        #expect((1...1500).contains(lifetime))
    }
}
