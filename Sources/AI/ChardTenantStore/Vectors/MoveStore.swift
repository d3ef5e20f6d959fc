import ChardAIClients

/// A vector store with access to its records, which a rebalance needs.
struct MoveStore: Sendable {
    let base: any VectorStore
    let records: any VectorRecordStore

    var name: String { base.name }

    init(_ store: any VectorStore) throws(VectorError) {
        guard let records = store.recordStore else {
            throw VectorError(
                .layout,
                "vector store \(store.name) gives no access to its records, so none can be moved"
            )
        }
        base = store
        self.records = records
    }

    /// Calls `visit` with each page of keys, and holds only one page at a time. `visit` returns the keys it deleted.
    ///
    /// - Returns: False if the scan stopped early, because the collection grows about as fast as it is read.
    @discardableResult
    func scan(
        _ collection: String,
        page size: Int,
        _ visit: ([RecordKey]) async throws -> Set<RecordKey>
    ) async throws -> Bool {
        var cursor = RecordCursor()
        // The limit is counted in keys, because a store may return smaller pages.
        var remainingKeys = 10 * size + 3 * (try await base.count(collection))
        while remainingKeys > 0 {
            let page = try await records.keys(in: collection, from: cursor, limit: size)
            let deleted = try await visit(page.keys)
            guard let next = page.next(after: cursor, deleted: deleted) else { return true }
            cursor = next
            remainingKeys -= max(1, page.keys.count)
        }
        return false
    }
}
