import ChardAIClients
import ChardHTTP
import ChardTestServers
import Testing

@testable import ChardTenantStore

/// A test server behind a proxy that rejects some requests, as a hosted store does.
struct GuardedStore {
    typealias Rule = @Sendable (_ path: String, _ body: RawJSON) -> (status: Int, message: String)?

    let store: any VectorStore
    private let proxy: HTTPTestServer

    /// - Parameter rejection: Returns nil for a request that may pass.
    init(_ server: VectorServers.Server, rejection: @escaping Rule) async throws {
        let address = try VectorStoreURL(try VectorServers.store(server).address)
        proxy = try await HTTPTestServer { request in
            let words = request.head.split(separator: " ", maxSplits: 2).map(String.init)
            var input = JSONInput(Array(request.body.utf8))
            if let (status, message) = rejection(words[1], (try? input.raw()) ?? .null) {
                let body: RawJSON = ["message": RawJSON(message), "status": ["error": RawJSON(message)]]
                return Self.reply(status, JSONOutput(body).bytes)
            }
            let call = HTTPCall(
                method: words[0],
                url: "http://\(address.host):\(address.port)\(words[1])",
                headers: [("Content-Type", "application/json")],
                body: Array(request.body.utf8),
                timeout: .seconds(60),
                maxBytes: 64 << 20
            )
            guard let answer = try? await call.send() else { return Self.reply(502, []) }
            return Self.reply(answer.status, answer.body)
        }
        let url = try VectorStoreURL(proxy.url.replacing("http", with: address.engine.rawValue))
        store = VectorStoreFactory.store(name: "guarded", url: url, key: nil, timeout: .seconds(60))
    }

    /// Runs `body` with the name of a collection that is deleted afterwards.
    func use(_ body: (Vectors, String) async throws -> Void) async throws {
        defer { withExtendedLifetime(proxy) {} }
        let options = VectorsOptions(layout: VectorLayout(routing: .md5Modulo, stores: [store.name]))
        let vectors = Vectors([store], options: options, coordination: nil, logger: VectorServers.logger)
        let name = VectorServers.name()
        try await body(vectors, name)
        try await vectors.deleteCollection(name)
    }

    private static func reply(_ status: Int, _ body: [UInt8]) -> HTTPTestServer.Reply {
        var reply = HTTPTestServer.Reply("HTTP/1.1 \(status) Status\r\nContent-Length: \(body.count)\r\n\r\n")
        reply.bytes += body
        return reply
    }
}
