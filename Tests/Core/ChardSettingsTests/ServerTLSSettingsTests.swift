import CeleryWorker
import ChardIO
import ChardServices
import Testing

@Suite struct ServerTLSSettingsTests {
    /// The shared block needs files that exist.
    private static let file = #filePath
    private static let shared = "tls: {ca: \(file), certificate: \(file), key: \(file), min_version: 1.3"

    private func tls(_ yaml: String, _ environment: [String: String] = [:]) throws -> TLSSettings? {
        try WorkerConfiguration.parse(yaml, environment: environment).health.tls
    }

    @Test func aServerWithoutACertificateIsPlain() throws {
        #expect(try tls("health: {port: 1}") == nil)
        #expect(try tls("tls: {ca: \(Self.file), min_version: 1.3}") == nil)
    }

    @Test func theSharedBlockAppliesUnlessItIsOverridden() throws {
        let inherited = try #require(try tls("\(Self.shared)}"))
        #expect(inherited.certificatePath == Self.file && inherited.minimumVersion == .v1_3)
        #expect(!inherited.requiresClientCertificate)
        let strict = "\(Self.shared), require_client_certificate: true}\n"
        let own = try #require(try tls(strict + "health: {tls: {certificate: /c, key: /k, min_version: 1.2}}"))
        #expect(own.certificatePath == "/c" && own.keyPath == "/k" && own.minimumVersion == .v1_2)
        #expect(own.requiresClientCertificate && own.authorityPath == Self.file)
        let relaxed = try tls(strict + "health: {tls: {require_client_certificate: false}}")
        #expect(relaxed?.requiresClientCertificate == false)
        #expect(try tls(strict, ["CHARD_HEALTH_TLS_ENABLED": "false"]) == nil)
    }

    @Test(arguments: [
        ("health: {tls: {enabled: true}}", "health.tls.certificate: is missing"),
        ("health: {tls: {min_version: 1.3}}", "health.tls.certificate: is missing"),
        ("tls: {require_client_certificate: true}", "health.tls.certificate: is missing"),
        ("health: {tls: {certificate: /c}}", "needs key as well"),
        ("health: {tls: {key: /k}}", "needs certificate as well"),
        ("health: {tls: {certificate: /c, key: /k, require_client_certificate: true}}", "must name the CA"),
        ("health: {tls: {certificate: /c, key: /k, ca: system, require_client_certificate: true}}", "must name the CA"),
        ("health: {tls: {certificate: /c, key: /k, ca: /ca}}", "set require_client_certificate: true"),
        ("health: {tls: {enabled: false, require_client_certificate: true}}", "cannot be true with enabled: false"),
        ("health: {tls: {certificate: /c, key: /k, verify: false}}", "unknown key"),
    ])
    func aSettingThatCannotBeHonouredIsRejected(yaml: String, message: String) {
        let error = #expect(throws: ConfigurationError.self) { try tls(yaml) }
        #expect(error?.description.contains(message) == true, "\(String(describing: error))")
    }

    @Test func aSharedFileIsWatchedOnce() throws {
        let yaml =
            "\(Self.shared)}\nbroker: {url: 'amqps://localhost'}\nhealth: {port: 1, tls: {certificate: /c, key: /k}}"
        let files = try WorkerConfiguration.parse(yaml).certificateFiles(of: "worker")
        #expect(files.map(\.path) == [Self.file, "/c"] && files.map(\.setting) == ["broker", "health"])
    }
}
