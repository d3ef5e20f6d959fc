import ChardTestServers
import Synchronization
import Testing

@testable import ChardAIClients
@testable import ChardHTTP

@Suite("Qdrant's indexes of metadata", .timeLimit(.minutes(5)))
struct QdrantIndexTests {
    private static let complaint =
        #"Index required but not found for \"metadata.n\" of one of the following types: [integer, float]"#

    @Test func whichIsMissingIsRead() {
        let message = Self.complaint.replacing(#"\""#, with: "\"")
        #expect(QdrantIndex(missingIn: message).map { "\($0.field) \($0.kind)" } == "metadata.n float")
        let older = #"Bad request: Index required but not found for "metadata.a". Create one"#
        #expect(QdrantIndex(missingIn: older).map { "\($0.field) \($0.kind)" } == "metadata.a keyword")
        #expect(QdrantIndex(missingIn: "Wrong input") == nil)
    }

    @Test("A server that filters by no field without an index gets the index", arguments: [true, false])
    func itIsMade(helps: Bool) async throws {
        let requests = Mutex<[String]>([])
        let server = try await HTTPTestServer { request in
            let asked = "\(request.head.prefix { $0 != "?" && $0 != "\r" }) \(request.body)"
            let hasIndex = requests.withLock { requests in
                requests.append(asked)
                return helps && requests.contains { $0.hasPrefix("PUT") }
            }
            if asked.hasPrefix("PUT") { return .ok(Array(#"{"result": {}}"#.utf8)) }
            if hasIndex { return .ok(Array(#"{"result": {"points": []}}"#.utf8)) }
            let body = #"{"status": {"error": "\#(Self.complaint)"}}"#
            return .init("HTTP/1.1 400 Bad Request\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)")
        }
        let client = QdrantClient(
            try VectorStoreURL(server.url.replacing("http://", with: "qdrant://")),
            timeout: .seconds(30)
        )
        var filter = JSONOutput()
        filter.raw("{}")
        do {
            _ = try await client.query([1], limit: 1, filter: filter, in: "docs")
            #expect(helps)
        } catch is ServiceError {
            #expect(!helps)
        }
        let made = requests.withLock { $0 }.filter { $0.hasPrefix("PUT") }
        #expect(made == [#"PUT /collections/docs/index {"field_name":"metadata.n","field_schema":"float"}"#])
        #expect(requests.withLock { $0.count } == 3)
    }
}
