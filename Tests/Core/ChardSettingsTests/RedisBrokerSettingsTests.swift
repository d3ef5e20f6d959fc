import CeleryProtocol
import ChardIO
import ChardRedis
import ChardTestSettings
import OrderedCollections
import Testing

@testable import ChardConfig
@testable import ChardSettings

@Suite("Settings of a Redis broker")
struct RedisBrokerSettingsTests {
    private static let redis = "broker: {url: 'redis://h'}\n"
    private static let sentinels = "sentinel://:secret@a:1;sentinel://b:2/3?master_name=main"
    private static let ignored = "these settings need RabbitMQ and have no effect on a Redis broker: "

    @Test(arguments: [
        ("redis://", "redis://localhost:6379/0"),
        ("rediss://u:secret@h:1/2", "rediss://u:**@h:1/2"),
        ("redis+socket:///run/r.sock?virtual_host=3", "redis+socket:///run/r.sock?virtual_host=3"),
        (sentinels, "sentinel://:**@a:1;sentinel://b:2/3?master_name=main"),
    ])
    func urls(text: String, description: String) throws {
        var overrides = ConfigurationOverrides()
        overrides.broker = text
        let all = [
            try configuration("broker: {url: '\(text)'}"),
            try configuration(nil, environment: ["CELERY_BROKER_URL": text]),
            try configuration(nil, overrides: overrides),
        ]
        for settings in all {
            #expect(settings.broker.isRedis && settings.warnings.isEmpty)
            #expect(settings.broker.urls.map(\.description) == [description])
        }
    }

    @Test func aListOfSentinelsIsOneBroker() throws {
        let list = try configuration("broker: {urls: ['sentinel://:secret@a:1', 'sentinel://b:2/3?master_name=main']}")
        #expect(list.broker.urls == (try BrokerURL.list(Self.sentinels)))
        #expect(try configuration("broker: {url: 'redis://a;redis://b'}").broker.urls.map(\.host) == ["a", "b"])
    }

    @Test(arguments: [
        ("broker: {url: 'redis://:secret@a;amqp://b'}", "names both RabbitMQ and Redis"),
        ("broker: {url: 'redis://:secret@a/1;redis://b/2'}", "names different databases"),
        ("broker: {url: 'redis+cluster://:secret@a'}", "Celery cannot use a Redis Cluster as a broker"),
        ("broker: {url: 'sentinel://:secret@a'}", "the master name is missing"),
        ("broker: {url: 'redis://:secret@a', tls: {ca: /dev/null}}", "broker.tls is set; use rediss://"),
        ("broker: {url: 'redis://a', login_method: external}", "external needs RabbitMQ"),
        ("broker: {url: 'redis://a', redis: {priority_steps: [3, 0]}}", "must be ascending"),
        (redis + "queues: {a: {bindings: [{exchange: e, type: headers}]}}", "no exchanges of type \"headers\""),
    ])
    func rejected(yaml: String, reason: String) {
        let found = problems(yaml)
        #expect(found.count == 1 && found.allSatisfy { $0.contains(reason) && !$0.contains("secret") }, "\(found)")
    }

    @Test func theTLSBlockApplies() throws {
        let settings = try configuration("broker: {url: 'rediss://h', tls: {ca: /dev/null}}")
        #expect(settings.broker.urls.first?.redis?.tls?.authorityPath == "/dev/null")
        #expect(settings.connections.map(\.setting).contains("broker"))
    }

    @Test func anEnvironmentIsAKeyPrefix() throws {
        let settings = try configuration("environment: test\nbroker: {url: 'redis://h/2', redis: {key_prefix: 'a:'}}")
        #expect(settings.broker.redis.keyPrefix == "test:a:")
        #expect(settings.broker.urls.first?.virtualHost == "2/test:a:")
    }

    @Test func settingsForRabbitMQShareOneWarning() throws {
        let yaml = """
            broker: {url: 'redis://h', heartbeat: 10}
            defaults: {replication: mirrored}
            queues:
              a: {message_ttl: 1m, arguments: {x-expires: 1000}}
              b: {auto_delete: true}
            """
        let settings = try configuration(yaml, environment: ["CHARD_MANAGEMENT_URL": "http://m"])
        let names =
            "broker.heartbeat, management, defaults.replication, queues.a.message_ttl, queues.a.arguments.x-expires, "
            + "queues.b.auto_delete"
        #expect(settings.warnings == [Self.ignored + names])
        #expect(settings.management.url == nil && !settings.connections.map(\.setting).contains("management"))
    }

    @Test(arguments: [
        "defaults: {type: classic, replication: none, max_length: none}", "worker: {native_delayed_delivery: auto}",
        "queues: {a: {durable: true, arguments: {x-max-length: 5, x-overflow: reject-publish}}}",
    ])
    func honouredValuesCauseNoWarning(yaml: String) throws {
        #expect(try configuration(Self.redis + yaml).warnings == [])
    }

    @Test func anAppsOwnSettingsCauseNoWarning() throws {
        let settings: CeleryValue = [
            "broker": ["url": "redis://h", "heartbeat": 120], "queues": ["a": ["max_priority": 10]],
        ]
        let manifest = try PythonManifest(["protocol": 2, "settings": settings])
        #expect(try AppSettings.read(manifest).0.warnings == [])
    }

    @Test func aFileCannotMoveAnAppsLists() throws {
        let manifest = try PythonManifest(["protocol": 2, "settings": ["broker": ["url": "redis://h"]]])
        for (options, count) in [("separator: ':'", 1), ("key_prefix: a", 1), ("timeout: 1s", 0)] {
            var app = try AppSettings(manifest, fileText: nil)
            let context = SettingsContext(file: "queues.yaml", environment: [:], overrides: [:])
            app.check(try configuration("broker: {url: 'redis://h', redis: {\(options)}}"), context)
            #expect(context.problems.map(\.key) == Array(repeating: "broker.redis", count: count))
        }
    }

    @Test func stepsThatCeleryWouldNotFindAreNoted() throws {
        let settings: CeleryValue = ["broker": ["url": "redis://h"], "result_backend": ["url": "redis://h/0"]]
        let cases = [
            ("url: 'redis://h/0'", true, 0), ("url: 'redis://h/0', key_prefix: a", true, 1),
            ("\"url\": 'redis://:secret@other'", true, 1), ("url: 'redis://other'", false, 0),
        ]
        for (backend, follows, count) in cases {
            let manifest = try PythonManifest([
                "protocol": 2, "settings": settings, "steps_follow_backend": .bool(follows),
            ])
            var app = try AppSettings(manifest, fileText: nil)
            let context = SettingsContext(file: "queues.yaml", environment: [:], overrides: [:])
            app.check(try configuration("{broker: {url: 'redis://h'}, result_backend: {\(backend)}}"), context)
            #expect(app.notes.count { $0.contains("chard_result_backend") && !$0.contains("secret") } == count)
        }
    }

    @Test func redisOptionsHaveNoEffectOnRabbitMQ() throws {
        let warnings = try configuration("broker: {redis: {key_prefix: a}}").warnings
        #expect(warnings == ["broker.redis has no effect, because the broker is RabbitMQ"])
    }
}
