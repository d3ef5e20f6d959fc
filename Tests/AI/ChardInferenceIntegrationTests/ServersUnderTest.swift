import ChardHTTP
import Foundation
import Testing

/// The servers that `scripts/services` started.
enum ServersUnderTest {
    static let models = ProcessInfo.processInfo.environment["CHARD_TEST_MODELS_2"]
    static let reason: Comment = "CHARD_TEST_MODELS_2 is not set; `make test-all` sets it"
    static let areThere = models != nil

    /// Has the model server misbehave; without settings, behave.
    static func control(_ settings: [String: JSONValue] = [:]) async throws {
        let call = HTTPCall(
            method: settings.isEmpty ? "DELETE" : "PUT",
            url: try #require(models) + "/_control",
            headers: [],
            body: settings.isEmpty ? [] : try JSONValue.object(settings).sortedBytes(),
            timeout: .seconds(10),
            maxBytes: 1_000_000
        )
        #expect(try await call.send().status == 200)
    }
}
