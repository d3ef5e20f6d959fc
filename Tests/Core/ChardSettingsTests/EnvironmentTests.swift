import ChardAMQP
import ChardClient
import ChardRedis
import ChardTestSettings
import Foundation
import Testing

@testable import ChardConfig
@testable import ChardPython
@testable import ChardSettings

struct EnvironmentTests {
    @Test func changesNothingWithoutTheSetting() throws {
        let settings = try configuration("{broker: {url: 'amqp://a/shop'}, result_backend: {key_prefix: app}}")
        #expect(settings.environment.name == nil)
        #expect(settings.broker.urls.map(\.virtualHost) == ["shop"])
        #expect(settings.resultBackend.keyPrefix == "app")
        #expect(settings.consul == ConsulSettings())
        #expect(settings.consulService(kind: "worker") == "chard-worker")
        #expect(settings.environment.database("shop") == "shop")
    }

    @Test(arguments: [
        ("/", "staging"), ("shop", "shop.staging"), ("staging", "staging"), ("shop.staging", "shop.staging"),
        ("prestaging", "prestaging.staging"), ("production", "production.staging"),
    ])
    func derivesTheVirtualHostOfEveryURL(configured: String, derived: String) throws {
        let settings = try configuration(
            "broker: {urls: ['amqp://a/\(configured)', 'amqp://b/\(configured)']}",
            environment: ["CHARD_ENVIRONMENT": "staging"]
        )
        #expect(settings.broker.urls.map(\.virtualHost) == [derived, derived])
        #expect(settings.warnings.isEmpty)
    }

    @Test(arguments: [
        ("null", "staging:"), ("app", "staging:app"), ("staging:app", "staging:app"), ("{a}", "staging:{a}"),
    ])
    func prefixesRedisKeys(configured: String, derived: String) throws {
        let settings = try configuration("{environment: staging, result_backend: {key_prefix: '\(configured)'}}")
        #expect(settings.resultBackend.keyPrefix == derived)
    }

    @Test(arguments: [false, true])
    func separatesTheKeysThatHaveNoGlobalPrefix(isCluster: Bool) {
        let commands = RedisResultCommands(
            keyPrefix: "qa:",
            expires: nil,
            isCluster: isCluster,
            environmentPrefix: "qa:"
        )
        let name = isCluster ? "{qa:celery-task-meta-x}" : "x"
        #expect(commands.retriedName(of: MessageIdentity(taskID: "x", retries: 1)) == "chard-retried-\(name).1")
        #expect(commands.namespace.prefix == "qa:" && commands.namespace.formerPrefix == "qa:")
    }

    @Test(arguments: [
        ("{}", "qa:shop_"), ("{key_prefix: none}", "qa:"), ("{key_prefix: 'all:'}", "qa:all:"),
    ])
    func prefixesSharedState(section: String, prefix: String) throws {
        let settings = try configuration("{environment: qa, result_backend: {key_prefix: shop}, state: \(section)}")
        #expect(settings.stateNamespace().prefix == prefix)
    }

    @Test func namesConsulServicesAndKeys() throws {
        let plain = try configuration("environment: worker")
        #expect(plain.consulService(kind: "worker") == "chard-worker-worker")
        #expect(plain.consul.settingsPrefix == "worker/chard/settings/")
        let named = try configuration("{environment: qa, consul: {url: 'http://a', service: shop, key_prefix: s/}}")
        #expect(named.consulService(kind: "worker") == "shop-qa")
        #expect(named.consul.leadersPrefix == "qa/s/leaders/")
    }

    @Test(arguments: [
        "Staging", "a.b", "a_b", "a:b", "1a", "a-", "{a}", "é", "session", String(repeating: "a", count: 31),
    ])
    func rejectsNamesThatCouldCollide(name: String) {
        #expect(problems("environment: '\(name)'").count == 1)
    }

    @Test func rejectsAVirtualHostThatBecomesTooLong() {
        let host = String(repeating: "a", count: 254)
        #expect(problems("{environment: qa, broker: {url: 'amqp://a/\(host)'}}").first?.contains("255 bytes") == true)
    }

    @Test func theVariableOverridesTheFile() throws {
        #expect(try configuration("environment: a", environment: ["CHARD_ENVIRONMENT": "b"]).environment.name == "b")
        #expect(try configuration("environment: a", environment: ["CHARD_ENVIRONMENT": "none"]).environment.name == nil)
    }

    @Test(arguments: [("/", "qa"), ("live", "qa"), ("shop", "shop.qa"), ("shop.live", "shop.qa")])
    func anotherEnvironmentReplacesTheOwn(configured: String, derived: String) throws {
        var overrides = ConfigurationOverrides()
        overrides.broker = "amqp://a/\(configured)"
        let own = try configuration(
            "result_backend: {key_prefix: 'live:app:'}",
            environment: ["CHARD_ENVIRONMENT": "live"],
            overrides: overrides
        )
        let other = try own.inEnvironment("qa", source: "test")
        #expect(other.broker.urls.map { "\($0.host) \($0.virtualHost)" } == ["a \(derived)"])
        #expect(other.resultBackend.keyPrefix == "qa:app:")
        #expect(other.environment.database("shop_live") == "shop_qa")
        let elsewhere = try own.inEnvironment("qa", overriding: ["broker.url": "amqp://b//"], source: "test")
        #expect(elsewhere.broker.urls.map { "\($0.host) \($0.virtualHost)" } == ["b qa"])
    }

    @Test func findsTheBaseVirtualHost() {
        #expect(["qa", "shop.qa"].map(DeploymentEnvironment("qa").baseVirtualHost) == ["/", "shop"])
    }

    @Test func isKnownBeforeAPythonAppIsImported() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try "environment: a".write(toFile: "\(folder)/queues.yaml", atomically: true, encoding: .utf8)
        try "environment: b".write(toFile: "\(folder)/b.yaml", atomically: true, encoding: .utf8)
        func name(_ arguments: [String], _ variables: [String: String] = [:]) -> String? {
            DeploymentEnvironment.beforeImport(arguments: arguments, variables: variables).name
        }
        #expect(name(["--config", "proj.settings", "--workdir", folder, "worker"]) == "a")
        #expect(name(["--workdir", folder, "worker", "--config=\(folder)/b.yaml"]) == "b")
        #expect(name(["worker"], ["CHARD_CONFIG": "\(folder)/b.yaml"]) == "b")
        #expect(name(["--workdir", folder], ["CHARD_ENVIRONMENT": "c"]) == "c")
        #expect(name(["--workdir", "\(folder)/missing"]) == nil)
    }
}
