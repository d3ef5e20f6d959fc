import ChardIO
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// Flower's environment variables.
@Suite struct FlowerVariablesTests {
    private func settings(
        _ variables: [String: String],
        _ change: (inout MonitorSettings) -> Void = { _ in }
    ) throws -> (settings: MonitorSettings, warnings: [String]) {
        var settings = MonitorSettings()
        change(&settings)
        let warnings = try FlowerVariables(variables).apply(to: &settings)
        return (settings, warnings)
    }

    @Test func whatProtectsIsObeyed() throws {
        let found = try settings([
            "FLOWER_BASIC_AUTH": "ann:se:cret,bob:x", "FLOWER_READ_ONLY": "True", "FLOWER_CERTFILE": "/c",
            "FLOWER_KEYFILE": "/k",
        ])
        let access = found.settings.access
        #expect(access.users.map(\.name) == ["ann", "bob"] && access.isConfigured)
        #expect(access.users[0].password.matches("se:cret") && access.users[0].role == .operator_)
        #expect(found.settings.isReadOnly && access.tls?.certificatePath == "/c" && access.tls?.keyPath == "/k")
        #expect(found.warnings.isEmpty)
    }

    @Test func theSettingsOwnWordStays() throws {
        let found = try settings(["FLOWER_BASIC_AUTH": "ann:x", "FLOWER_READ_ONLY": "0"]) {
            $0.access.users = [.init(name: "ann", password: .plain("y"), role: .viewer)]
            $0.isReadOnly = true
        }
        #expect(found.settings.access.users.map(\.role) == [.viewer] && found.settings.isReadOnly)
    }

    @Test(arguments: [
        "AUTH", "AUTH_PROVIDER", "OAUTH2_KEY", "OAUTH2_SECRET", "OAUTH2_REDIRECT_URI", "CA_CERTS", "UNIX_SOCKET",
        "CONF",
        "BASIC_AUTH", "READ_ONLY", "CERTFILE", "KEYFILE",
    ])
    func whatWouldProtectNothingIsRefusedByName(_ name: String) {
        let error = #expect(throws: MonitorError.self) { try settings(["FLOWER_\(name)": "hunter2"]) }
        #expect(error?.description.contains("FLOWER_\(name) ") == true)
        #expect(error?.description.contains("hunter2") == false, "it may be a secret")
    }

    /// An empty password locks everybody out of Flower, but would disable the login here.
    @Test func anEmptyPasswordIsRefused() {
        #expect(throws: MonitorError.self) { try settings(["FLOWER_BASIC_AUTH": ""]) }
    }

    @Test func ofOthersAWarningTells() throws {
        let found = try settings([
            "FLOWER_PORT": "80", "FLOWER_URL_PREFIX": "flower", "FLOWER_ADDRESS": "0.0.0.0", "FLOWER_DEBUG": "",
            "FLOWER_SERVICE_HOST": "10.0.0.1", "FLOWER_UNAUTHENTICATED_API": "true", "PATH": "/",
        ])
        #expect(
            found.warnings == [
                "environment variable FLOWER_PORT is ignored; use monitor.port",
                "environment variable FLOWER_URL_PREFIX is ignored; use monitor.url_prefix",
                "environment variable FLOWER_ADDRESS is ignored; use monitor.address",
            ]
        )
        #expect(try settings(["FLOWER_PORT": "tcp://10.0.0.1:5555"]).warnings.isEmpty, "Kubernetes makes it")
        #expect(throws: MonitorError.self) {
            try settings(["FLOWER_ADDRESS": "127.0.0.1"]) { $0.address = "0.0.0.0" }
        }
    }
}
