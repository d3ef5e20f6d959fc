import ChardAIClients

@testable import ChardTenantStore

extension MortalStore {
    var recordStore: (any VectorRecordStore)? { PointRecordStore(store: self) }
}

/// The records of a store that holds nothing but points.
struct PointRecordStore: VectorRecordStore {
    let store: any VectorStore
    let engine = "Memory"
    let normalizesCosine = false

    func names() async throws -> [String] { try await store.collections().map(\.name) }

    func definition(of collection: String) async throws -> CollectionDefinition? {
        try await store.describe(collection).map { CollectionDefinition(dimension: $0.dimension, metric: $0.metric) }
    }

    func create(_ collection: String, like definition: CollectionDefinition) async throws {
        _ = try await store.create(.init(name: collection, dimension: definition.dimension, metric: definition.metric))
    }

    func keys(in collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage {
        let rest = try await store.ids(in: collection).filter { $0 >= cursor.key.string ?? "" }.sorted()
        let next = rest.dropFirst(limit).first.map { RecordCursor(key: RawJSON($0)) }
        return RecordPage(keys: rest.prefix(limit).map(key(for:)), next: next)
    }

    func records(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord] {
        try await store.points(keys.map(\.id), in: collection).map(record(of:))
    }

    func add(_ records: [StoredRecord], to collection: String, spelling: DoubleSpelling) async throws {
        try await store.add(records.map(point(of:)), into: collection)
    }

    func delete(_ keys: [RecordKey], from collection: String) async throws {
        if !keys.isEmpty { try await store.delete(ids: keys.map(\.id), from: collection) }
    }

    func key(for id: String) -> RecordKey { RecordKey(native: RawJSON(id), id: id) }

    func point(of record: StoredRecord) -> VectorPoint {
        VectorPoint(
            id: record.key.id,
            vector: record.vector.vector,
            document: record.fields["document"].string,
            metadata: record.fields["metadata"].metadata
        )
    }

    func record(of point: VectorPoint) -> StoredRecord {
        let document = point.document.map { RawJSON($0) } ?? .null
        let fields: RawJSON = ["document": document, "metadata": RawJSON(metadata: point.metadata)]
        return StoredRecord(key: key(for: point.id), vector: RawJSON(vector: point.vector), fields: fields)
    }
}
