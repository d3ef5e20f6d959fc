import ChardHTTP
@testable import ChardSettings
import ChardIO
import ChardServices
import Testing

@testable import ChardSettings
@testable import ChardConfig

@Suite("Settings: consul and health")
struct ConsulSettingsTests {
    private func parse(_ yaml: String, _ environment: [String: String] = [:]) throws -> WorkerConfiguration {
        try WorkerConfiguration.parse(yaml, environment: environment)
    }

    @Test func nothingIsOnByDefault() throws {
        let settings = try parse("{}")
        #expect(settings.consul.url == nil && settings.health.port == nil && settings.beat.lock == .redis)
        #expect(try settings.consul.client() == nil)
    }

    @Test func everythingIsRead() throws {
        let settings = try parse(
            """
            consul:
              url: https://consul:8501
              token: abc
              datacenter: dc2
              service: my-worker
              tags: [blue, green]
              meta: {rack: 7}
              check_interval: 2s
              deregister_after: 2m
              sidecar: true
              upstreams: {rabbitmq: 5673}
              discover: {broker: primary.rabbitmq, result_backend: redis, shards: {a: pg-a}, vectors: {one: chroma}}
            health: {address: 0.0.0.0, port: 8080}
            beat: {lock: consul, lock_ttl: 15s}
            """
        )
        let consul = settings.consul
        #expect(consul.url?.description == "https://consul:8501" && consul.token == "abc" && consul.datacenter == "dc2")
        #expect(
            consul.tags == ["blue", "green"] && consul.meta == ["rack": "7"] && consul.upstreams == ["rabbitmq": 5673]
        )
        #expect(consul.checkInterval == .seconds(2) && consul.checkTimeout == .seconds(5))
        #expect(consul.deregisterAfter == .seconds(120) && consul.sidecar)
        #expect(consul.discover.broker?.name == "rabbitmq" && consul.discover.broker?.tag == "primary")
        #expect(consul.discover.resultBackend?.tag == nil && consul.discover.shards["a"]?.name == "pg-a")
        #expect(consul.discover.vectors["one"]?.name == "chroma" && consul.discover.inference == nil)
        #expect(settings.health.address == "0.0.0.0" && settings.health.port == 8080)
        #expect(settings.beat.lock == .consul)
    }

    @Test func whatRegistersAnswersSomewhere() throws {
        #expect(try parse("consul: {url: consul}").health.port == 0)
        #expect(try parse("consul: {url: consul, register: false}").health.port == nil)
    }

    @Test func theEnvironmentWins() throws {
        let settings = try parse(
            "consul: {url: one}",
            ["CHARD_CONSUL_URL": "two:1", "CONSUL_HTTP_TOKEN": "t", "CHARD_CONSUL_DISCOVER_BROKER": "rabbit"]
        )
        #expect(settings.consul.url?.description == "http://two:1" && settings.consul.token == "t")
        #expect(settings.consul.discover.broker?.name == "rabbit")
    }

    @Test(arguments: [
        ("consul: {url: 'redis://x'}", "consul.url"), ("consul: {url: x, upstreams: {a: 1}}", "consul.upstreams"),
        ("consul: {url: x, token: a, token_file: b}", "consul.token_file"),
        ("consul: {url: x, meta: {'a b': c}}", "consul.meta.a b"), ("beat: {lock: consul}", "beat.lock"),
        ("{consul: {url: x}, beat: {lock: consul, lock_ttl: 5s}}", "beat.lock_ttl"),
        ("consul: {url: x, discover: {broker: '.rabbit'}}", "consul.discover.broker"),
        ("{consul: {url: x}, health: {port: none}}", "health.port"), ("health: {port: 65536}", "health.port"),
        ("consul: {url: x, upstreams: {a: http}, sidecar: true}", "consul.upstreams.a"),
    ])
    func whatIsWrongIsSaid(yaml: String, key: String) {
        #expect { try parse(yaml) } throws: { error in
            (error as? ConfigurationError)?.problems.contains { $0.key == key } == true
        }
    }

    @Test func aTokenFileThatIsMissingIsNamed() throws {
        let settings = try parse("consul: {url: x, token_file: /nowhere/token}")
        #expect { try settings.consul.client() } throws: { "\($0)".contains("/nowhere/token") }
    }
}
