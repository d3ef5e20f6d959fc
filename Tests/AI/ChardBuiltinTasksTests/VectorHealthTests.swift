import ChardAIClients
import ChardTenantStore
import ChardTestServers
import Logging
import Testing

@testable import ChardBuiltinTasks

@Suite(.timeLimit(.minutes(5))) struct VectorHealthTests {
    /// Both stores report their readiness to anybody, and ask for the key everywhere else.
    @Test(arguments: ["chroma", "qdrant"], ["right", "wrong"])
    func theCheckNeedsTheRightAPIKey(engine: String, key: String) async throws {
        let server = try await HTTPTestServer { request in
            if request.head.contains("/readyz ") || request.head.contains("/heartbeat ") { return .ok() }
            let status = request.head.contains(": right") ? "404 Not Found" : "401 Unauthorized"
            return .init("HTTP/1.1 \(status)\r\nContent-Length: 0\r\n\r\n")
        }
        defer { withExtendedLifetime(server) {} }
        let url = try VectorStoreURL(server.url.replacing("http", with: engine))
        let vectors = Vectors(
            [VectorStoreFactory.store(name: "one", url: url, key: key, timeout: .seconds(30))],
            options: VectorsOptions(layout: VectorLayout(routing: .md5Modulo, stores: ["one"])),
            coordination: nil,
            logger: Logger(label: "test")
        )
        let check = try #require(HealthCheck.vectors(vectors).first)
        if key == "right" {
            _ = try await check.probe()
        } else {
            let error = await #expect(throws: VectorError.self) { try await check.probe() }
            #expect(error?.description.contains("check this store's api_key") == true)
        }
    }
}
