import ChardHTTP
import Foundation

/// A payload index. Servers in strict mode, such as Qdrant Cloud, filter only by indexed fields.
struct QdrantIndex: Sendable, Hashable {
    var field: String
    /// Qdrant's name for the type of the index, such as `keyword` or `float`.
    var kind: String

    /// Reads the missing index from an error message such as this one. Older servers name no types.
    ///
    ///     Index required but not found for "metadata.n" of one of the following types: [integer]
    init?(missingIn message: String) {
        guard let start = message.range(of: #"Index required but not found for ""#)?.upperBound else { return nil }
        let rest = message[start...]

        if let separator = rest.range(of: #"" of one of the following types: ["#) {
            let list = rest[separator.upperBound...].prefix { $0 != "]" }
            let kinds = list.split { !$0.isLetter }.map(String.init)
            field = String(rest[..<separator.lowerBound])
            kind = kinds.first { $0 != "integer" } ?? "integer"
        } else if let end = rest.lastIndex(of: "\"") {
            field = String(rest[..<end])
            kind = "keyword"
        } else {
            return nil
        }
    }
}

/// The server accepts the filter only with an integer index, which this client never creates.
///
/// A field has one index. An integer index would replace the float index, and ranges would then miss every fraction.
package struct QdrantNeedsIntegerIndex: Error {}

extension QdrantClient {
    /// Runs a search, and creates the indexes that its filter needs.
    func indexing<Value>(_ collection: String, _ search: () async throws -> Value) async throws -> Value {
        var created: Set<QdrantIndex> = []
        while true {
            do {
                return try await search()
            } catch let error as ServiceError {
                // If the server asks for the same index twice, creating it has not helped.
                guard case .refused = error.code,
                    let index = QdrantIndex(missingIn: error.reason),
                    created.insert(index).inserted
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
