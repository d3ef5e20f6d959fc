import ChardAIClients

/// Keeps requests within ``ChromaClient/maxRecords``.
extension ChromaVectorStore {
    /// Splits items into batches that one request can carry.
    static func batches<Item>(of items: [Item]) -> [[Item]] {
        stride(from: 0, to: items.count, by: ChromaClient.maxRecords).map {
            Array(items[$0...].prefix(ChromaClient.maxRecords))
        }
    }

    /// Prepares points for storing, and divides them among requests.
    static func requests(for points: [VectorPoint]) throws -> VectorRequests {
        VectorRequests(try ExactDoubles.encode(points), atMost: ChromaClient.maxRecords)
    }

    package func ids(in collection: String) async throws -> [String] {
        var keys: Set<RecordKey> = []
        var cursor = RecordCursor()
        while true {
            let keyPage = try await ChromaRecordStore(store: self).keys(in: collection, from: cursor, limit: page)
            keys.formUnion(keyPage.keys)
            guard let next = keyPage.next(after: cursor) else { return keys.map(\.id) }
            cursor = next
        }
    }
}
