import ChardRedis
import ChardTestSettings
import Testing

@testable import ChardAdmin

@Suite("Check: a Redis broker")
struct RedisBrokerCheckTests {
    private let url = RedisURL(endpoint: .tcp(host: "h", port: 1))
    private static let healthy =
        "redis_version:7.0.15 role:master aof_enabled:1 maxmemory:0 maxmemory_policy:noeviction"

    /// Later fields replace those of a healthy server.
    private func server(_ fields: String) -> RedisBrokerFacts {
        RedisBrokerFacts(info: "\(Self.healthy) \(fields)".replacing(" ", with: "\r\n"))
    }

    private func lines(_ facts: RedisBrokerFacts, prefix: String = "") -> [String] {
        let obstacles = SettingsCheck.obstacles(facts, url: url, keyPrefix: prefix)
        let findings = obstacles.isEmpty ? SettingsCheck.redisBroker(facts, url: url) : obstacles
        return findings.filter { $0.level != .ok }.map { "\($0.level.rawValue): \($0.text)" }
    }

    @Test(arguments: ["", "maxmemory:100 used_memory:90 maxmemory_policy:volatile-lru"])
    func healthyServers(fields: String) {
        #expect(lines(server(fields)) == [])
    }

    @Test(arguments: [
        ("redis_version:6.2.7", "problem: redis://h:1/0: Redis 6.2.7 is too old"),
        ("role:slave", "problem: redis://h:1/0: this server is a replica"),
        ("cluster_enabled:1", "problem: redis://h:1/0: this server is a node of a Redis Cluster"),
        ("maxmemory:100 maxmemory_policy:allkeys-lru", "problem: maxmemory-policy is allkeys-lru"),
        ("maxmemory_policy:allkeys-lru", "note: maxmemory-policy is allkeys-lru"),
        ("maxmemory:10000000 used_memory:9500000", "problem: 9 of 10 MB are used"),
        ("aof_last_write_status:err", "problem: Redis cannot write to its disk"),
        ("aof_enabled:0", "note: there is no append-only file and snapshots are unknown"),
    ])
    func oneFault(fields: String, start: String) {
        let found = lines(server(fields))
        #expect(found.count == 1 && found.allSatisfy { $0.hasPrefix(start) }, "\(found)")
    }

    @Test func valkeyAndAClusterWithAHashTag() {
        let facts = server("valkey_version:8.1.1 cluster_enabled:1")
        #expect(lines(facts, prefix: "{celery}") == [])
        #expect(
            SettingsCheck.redisBroker(facts, url: url).map(\.text) == ["redis://h:1/0: Valkey 8.1.1, login accepted"]
        )
    }

    @Test func whatIsNotReportedIsUnknown() {
        let hidden = lines(RedisBrokerFacts(info: nil)) + lines(RedisBrokerFacts(info: "redis_version:7.2.0"))
        #expect(hidden.count == 3 && hidden.allSatisfy { $0.hasPrefix("note: ") && $0.contains("unknown") })
    }

    @Test func celeryMayBeConsuming() throws {
        let queues = try configuration("queues: {mail: {}, all: {exchange_type: fanout}}").catalogue.queues
        let status = QueueStatus(messages: 5, consumers: 0)
        let levels = queues.flatMap { SettingsCheck.redisQueue($0, status: status, dead: nil) }.map(\.level)
        #expect(levels == [.note, .ok])
    }

    @Test func thePlanHasOnlyQueuesAndBindings() throws {
        let yaml = "queues: {mail: {type: quorum, routing_key: m}, all: {exchange_type: fanout}}"
        let plan = TopologyPlan(redis: try configuration(yaml).catalogue.allQueues)
        #expect(plan.queues.map(\.name) == ["mail.dead", "mail", "all.dead"])
        #expect(plan.bindings.map(\.routingKey) == ["m", "mail"])
        #expect(plan.policies.isEmpty && plan.delays.isEmpty && plan.queues.allSatisfy(\.arguments.isEmpty))
    }
}
