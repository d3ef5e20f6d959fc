import ChardAIClients
import ChardTenantStore
import ChardTestServers
import ChardTestWaiting
import Testing

@Suite(.timeLimit(.minutes(5))) struct SlowVectorStoreTests {
    private func store(at server: HTTPTestServer, timeout: Duration = .seconds(30)) throws -> WatchedVectorStore {
        let url = try VectorStoreURL(server.url.replacing("http", with: "chroma"))
        return WatchedVectorStore(VectorStoreFactory.store(name: "one", url: url, key: nil, timeout: timeout)) { _ in }
    }

    /// On a busy machine a heartbeat may miss the short timeout too, so the attempt is repeated.
    @Test func aWriteOutlastsTheTimeoutWhileTheHeartbeatAnswers() async throws {
        try await eventually(within: .seconds(240)) {
            let heartbeats = Tally<Void>()
            let server = try await HTTPTestServer { request in
                if request.head.hasPrefix("DELETE") {
                    // Heartbeats are at least half a second apart.
                    _ = try? await heartbeats.wait(for: 4, within: .seconds(60))
                } else if request.head.contains("/heartbeat ") {
                    heartbeats.add(())
                }
                return .ok(Array("{}".utf8))
            }
            defer { withExtendedLifetime(server) {} }
            let store = try store(at: server, timeout: .seconds(1))
            return (try? await store.deleteCollection("docs")) == true
        }
    }

    @Test func aWriteEndsWithAnOutageWhenTheHeartbeatStops() async throws {
        let server = try await HTTPTestServer { _ in nil }
        defer { withExtendedLifetime(server) {} }
        let store = try store(at: server, timeout: .milliseconds(100))
        await #expect(throws: ServerOutage.self) { try await store.deleteCollection("docs") }
    }

    @Test func aBusyStorePausesOnlyTheCollection() async throws {
        let server = try await HTTPTestServer { request in
            guard request.head.contains("/busy ") else { return .ok(Array("{}".utf8)) }
            return .init("HTTP/1.1 429 Too Many Requests\r\nRetry-After: 900\r\nContent-Length: 0\r\n\r\n")
        }
        defer { withExtendedLifetime(server) {} }
        let store = try store(at: server)
        let outage = await #expect(throws: ServerOutage.self) { try await store.deleteCollection("busy") }
        #expect(outage?.retryAfter ?? .zero > .seconds(600))
        try await eventually { (try? await store.deleteCollection("docs")) == true }
    }
}
