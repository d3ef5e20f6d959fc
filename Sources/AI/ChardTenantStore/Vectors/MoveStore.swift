import ChardAIClients

/// A store as a rebalance uses it.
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
        // Counted in keys, because a store may return smaller pages.
        var allowance = 10 * size + 3 * (try await base.count(collection))
        while allowance > 0 {
            let page = try await records.keys(in: collection, from: cursor, limit: size)
            guard let next = page.next(after: cursor, deleted: try await visit(page.keys)) else { return true }
            cursor = next
            allowance -= max(1, page.keys.count)
        }
        return false
    }
}
