import ChardHTTP
import Foundation

/// A payload index. Servers in strict mode, such as Qdrant Cloud, filter only by indexed fields.
struct QdrantIndex: Sendable, Hashable {
    var field: String
    var kind: String

    /// Reads which one is missing: `Index required but not found for "metadata.n" of one of the following types: [integer]`;
    /// older versions name no types.
    init?(missingIn message: String) {
        guard let start = message.range(of: #"Index required but not found for ""#)?.upperBound else { return nil }
        let rest = message[start...]
        let types = rest.range(of: #"" of one of the following types: ["#)
        guard let end = types?.lowerBound ?? rest.lastIndex(of: "\"") else { return nil }
        field = String(rest[..<end])
        let kinds = types.map { rest[$0.upperBound...].prefix { $0 != "]" }.split { !$0.isLetter } } ?? ["keyword"]
        kind = kinds.first { $0 != "integer" }.map(String.init) ?? "integer"
    }
}

/// The server accepts the filter only with an integer index, which this client never creates.
///
/// A field has one index. An integer index would replace the float index, and ranges would then miss every fraction.
package struct QdrantNeedsIntegerIndex: Error {}

extension QdrantClient {
    /// Runs a search, and creates the indexes that its filter needs.
    func indexing<Value>(_ collection: String, _ search: () async throws -> Value) async throws -> Value {
        var made: Set<QdrantIndex> = []
        while true {
            do {
                return try await search()
            } catch let error as ServiceError {
                guard case .refused = error.code, let index = QdrantIndex(missingIn: error.reason),
                    made.insert(index).inserted
                else { throw error }
                guard index.kind != "integer" else { throw QdrantNeedsIntegerIndex() }
                try await create(index, in: collection)
            }
        }
    }

    private func create(_ index: QdrantIndex, in collection: String) async throws {
        var body = JSONOutput()
        body.raw(#"{"field_name":"#)
        body.value(index.field)
        body.raw(#","field_schema":"#)
        body.value(index.kind)
        body.raw("}")
        let attempt = "creating an index on \(index.field) in \(collection)"
        try await result("PUT", path(collection, "/index?wait=true"), body: body, attempt) { try $0.skip() }
    }
}
