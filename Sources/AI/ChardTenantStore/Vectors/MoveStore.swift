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
        for _ in 0..<(10 + 3 * (try await base.count(collection)) / size) {
            let page = try await records.keys(in: collection, from: cursor, limit: size)
            let deleted = try await visit(page.keys)
            guard var next = page.next else { return true }
            let kept = Set(page.keys).subtracting(deleted)
            next.offset -= deleted.count
            next.anchors = kept.isEmpty ? cursor.anchors : kept
            cursor = next
        }
        return false
    }
}
