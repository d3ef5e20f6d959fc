import CeleryWorker
import ChardRedis
import Foundation
import Testing

@testable import ChardConfig
@testable import ChardGateway
@testable import ChardSettings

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

    static let redisURL = ProcessInfo.processInfo.environment["CHARD_TEST_REDIS_URL"]

    /// A gateway's context under a key prefix of its own in the tests' Redis.
    static func context(_ yaml: String, clock: any EngineClock = SystemClock()) throws -> GatewayContext {
        var configuration = WorkerConfiguration()
        configuration.resultBackend.url = try RedisURL(try #require(redisURL))
        configuration.resultBackend.keyPrefix = "gateway-\(UUID().uuidString):"
        return try GatewayContext(celery: Celery(configuration: configuration), settings: settings(yaml), clock: clock)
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

extension Trait where Self == ConditionTrait {
    static var needsRedis: Self {
        .enabled(if: AccessFixture.redisURL != nil, "CHARD_TEST_REDIS_URL is not set; `make test` starts a Redis")
    }
}
