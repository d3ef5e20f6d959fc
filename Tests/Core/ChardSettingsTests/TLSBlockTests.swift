import ChardAMQP
import ChardHTTP
import ChardIO
import ChardRedis
import ChardTestSettings
import Testing

@testable import ChardConfig
@testable import ChardSettings

/// The `tls` blocks and `proxy`. The files only have to be readable.
struct TLSBlockTests {
    private static let shared = "tls: {ca: /dev/null, certificate: /dev/zero, key: /dev/urandom, min_version: 1.3}\n"

    private static var inherited: TLSSettings {
        var tls = TLSSettings(authorityPath: "/dev/null", certificatePath: "/dev/zero", keyPath: "/dev/urandom")
        tls.minimumVersion = .v1_3
        return tls
    }

    private func connections(_ yaml: String, _ environment: [String: String] = [:]) throws -> [String: TLSSettings?] {
        let all = try WorkerConfiguration.parse(Self.shared + yaml, environment: environment).connections
        return Dictionary(all.map { ($0.setting, $0.tls) }) { $1 }
    }

    @Test(arguments: [
        ("broker: {url: 'amqps://h'}", "broker"), ("broker: {url: 'amqp://h?ssl=1'}", "broker"),
        ("result_backend: {url: 'rediss://h'}", "result_backend"),
        ("result_backend: {url: 'rediss+cluster://a,b'}", "result_backend"),
        ("state: {url: 'sentinel://h?master_name=m&ssl=true'}", "state"),
        ("management: {url: 'https://h'}", "management"),
        ("consul: {url: 'https://h'}", "consul"), ("telemetry: {otlp: {url: 'https://h'}}", "telemetry.otlp"),
        ("tasks: {a: {http: 'https://h'}}", "tasks.a"), ("proxy: {url: 'https://h'}", "proxy"),
    ])
    func everyConnectionInheritsTheSharedBlock(yaml: String, setting: String) throws {
        #expect(try connections(yaml)[setting] == .some(Self.inherited))
    }

    @Test(
        arguments: ["CHARD_TLS_KEY", "CHARD_HEALTH_TLS_KEY", "CHARD_SIGNING_KEY", "CHARD_ENCRYPTION_KEY_FILE"],
        ["-----BEGIN EC PRIVATE KEY-----\nc2VjcmV0", "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2U="]
    )
    func aKeyInPlaceOfItsPathIsNotRepeated(variable: String, key: String) {
        let error = #expect(throws: ConfigurationError.self) { try connections("", [variable: key]) }
        let text = error.map { "\($0)" } ?? ""
        #expect(text.contains("not its content") && !text.contains("c2VjcmV0"))
    }

    @Test func theSharedBlockDoesNotTurnTLSOn() throws {
        let found = try connections("broker: {url: 'amqp://h'}\nresult_backend: {url: 'redis://h'}")
        #expect(found.count == 2 && found.values.allSatisfy { $0 == nil })
    }

    @Test func ownBlocksAndVariablesOverrideSingleKeys() throws {
        let found = try connections(
            "broker: {url: 'amqps://h', tls: {certificate: none}}\nmanagement: {url: 'https://h'}",
            ["CHARD_MANAGEMENT_TLS_CA": "system"]
        )
        var broker = Self.inherited
        var management = Self.inherited
        broker.certificatePath = nil
        broker.keyPath = nil
        management.authorityPath = nil
        #expect(found["broker"] == .some(broker) && found["management"] == .some(management))
    }

    @Test func aURLParameterOverridesOnlyItsOwnSetting() throws {
        let found = try connections(
            "broker: {url: 'amqps://h?ssl_ca_certs=/ca'}\nresult_backend: {url: 'rediss://h?ssl_ca_certs=/ca'}"
        )
        var expected = Self.inherited
        expected.authorityPath = "/ca"
        #expect(found["broker"] == .some(expected) && found["result_backend"] == .some(expected))
    }

    @Test func optionalVerificationStillVerifies() throws {
        #expect(try BrokerURL("amqps://h?ssl_cert_reqs=CERT_OPTIONAL").tlsSettings?.verifiesPeer == true)
    }

    @Test func aURLMayChooseItsOwnLoginMethod() throws {
        let yaml = "broker: {urls: ['amqps://a', 'amqps://b?login_method=PLAIN'], login_method: external}"
        #expect(
            try WorkerConfiguration.parse(Self.shared + yaml).broker.urls.map(\.loginMethod) == [.external, .plain]
        )
    }

    @Test func downloadsPresentNoCertificate() throws {
        let tls = try WorkerConfiguration.parse(Self.shared).anonymousHTTPClient.tls
        #expect(tls.authorityPath == "/dev/null" && tls.certificatePath == nil && tls.keyPath == nil)
    }

    @Test(arguments: [
        ("broker: {url: 'amqp://h', tls: {ca: /dev/null}}", "does not use TLS, but broker.tls is set; use amqps://"),
        ("broker: {url: 'amqp://u:SECRET@h?ssl_cert_reqs=required'}", "ssl_cert_reqs needs TLS"),
        ("broker: {url: 'amqp://h?login_method=EXTERNAL'}", "login_method needs TLS"),
        ("broker: {url: 'amqps://h?ssl_ciphers=HIGH'}", "ssl_ciphers is not supported"),
        ("broker: {url: 'amqps://h?login_method=GSSAPI'}", "must be PLAIN or EXTERNAL"),
        ("broker: {url: 'amqps://h', login_method: external}", "a client certificate"),
        ("result_backend: {url: 'redis://h', tls: {min_version: 1.3}}", "but result_backend.tls is set"),
        ("result_backend: {url: 'rediss://h?ssl_password=SECRET'}", "ssl_password is not supported"),
        ("result_backend: {url: 'redis+socket:///s?ssl=true'}", "does not apply to a Unix socket"),
        ("result_backend: {url: 'sentinel://h?master_name=m&sentinel_ssl=true'}", "needs ssl=true"),
        ("state: {tls: {ca: /dev/null}}", "needs state.url"),
        ("management: {url: 'http://h', tls: {ca: /dev/null}}", "but management.tls is set"),
        ("consul: {url: 'http://h', tls: {ca: /dev/null}}", "but consul.tls is set"),
        ("telemetry: {otlp: {url: 'http://h', tls: {ca: /dev/null}}}", "but telemetry.otlp.tls is set"),
        ("tasks: {a: {http: 'http://h', tls: {ca: /dev/null}}}", "but tasks.a.tls is set"),
        ("tasks: {a: {command: [a], tls: {ca: /dev/null}}}", "only to a task with http"),
        ("tls: {min_version: 1.1}", "must be 1.2 or 1.3"),
        ("tls: {verify: false, verify_hostname: true}", "needs verify"),
        ("broker: {url: 'amqps://h', tls: {require_client_certificate: true}}", "unknown key"),
        ("proxy: {url: 'socks5://u:SECRET@h'}", "a proxy URL is"),
        ("proxy: {url: 'http://h', no_proxy: ['a:80']}", "is not a domain"),
    ])
    func aSettingWithoutEffectIsRejected(yaml: String, reason: String) {
        let found = problems(yaml)
        #expect(found.count == 1 && found[0].contains(reason) && !found[0].contains("SECRET"), "\(found)")
    }

    @Test(arguments: [
        ("rabbitmq", false), ("a.Internal.", false), ("internal", false), ("10.1.2.3", false), ("localhost", false),
        ("::1", false), ("notinternal", true), ("rabbitmq.example", true), ("11.1.2.3", true),
    ])
    func hostsThatBypassTheProxy(host: String, isProxied: Bool) throws {
        let environment = [
            "CHARD_PROXY_URL": "http://u:SECRET@p:1", "CHARD_PROXY_NO_PROXY": "rabbitmq,.internal,10.0.0.0/8",
        ]
        let proxy = try #require(try WorkerConfiguration.parse(nil, environment: environment).proxy)
        #expect(proxy.isUsed(for: host) == isProxied && "\(proxy)" == "http://p:1")
    }
}
