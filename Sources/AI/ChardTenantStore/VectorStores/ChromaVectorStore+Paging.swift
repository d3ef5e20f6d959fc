import ChardAIClients

/// Keeps requests within ``ChromaClient/maxRecords``.
extension ChromaVectorStore {
    static func batches<Item>(of items: [Item]) -> [[Item]] {
        stride(from: 0, to: items.count, by: ChromaClient.maxRecords).map {
            Array(items[$0...].prefix(ChromaClient.maxRecords))
        }
    }

    static func requests(for points: [VectorPoint]) throws -> VectorRequests {
        VectorRequests(try ExactDoubles.encode(points), atMost: ChromaClient.maxRecords)
    }

    package func ids(in collection: String) async throws -> [String] {
        var all: Set<RecordKey> = []
        var cursor = RecordCursor()
        while true {
            let found = try await ChromaRecordStore(store: self).keys(in: collection, from: cursor, limit: page)
            all.formUnion(found.keys)
            guard let next = found.next(after: cursor) else { return all.map(\.id) }
            cursor = next
        }
    }
}
