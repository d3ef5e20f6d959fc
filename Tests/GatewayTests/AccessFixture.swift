import CeleryWorker
import Testing

@testable import ChardConfig
@testable import ChardGateway

/// Reads `gateway` sections without the registry of sections, which all tests of a run share.
enum AccessFixture {
    static func settings(_ yaml: String) throws -> GatewaySettings {
        let context = SettingsContext(file: "queues.yaml", environment: [:], overrides: [:])
        let node = YAMLDocument.compose(yaml, context: context)
        let settings = GatewaySettings(
            reading: SettingsReader(node, path: "gateway", line: nil, known: GatewaySettings.known, context: context)
        )
        try context.throwProblems()
        return settings
    }

    /// The client `shop`, with these settings.
    static func client(_ yaml: String, beside: String = "") throws -> GatewayClient {
        try #require(try settings("clients: {shop: {\(yaml)}}\n\(beside)").access.clients["shop"])
    }

    /// The problem that the body throws.
    static func problem(_ body: () async throws -> Void) async -> Problem? {
        do { try await body() } catch { return error as? Problem }
        return nil
    }
}
