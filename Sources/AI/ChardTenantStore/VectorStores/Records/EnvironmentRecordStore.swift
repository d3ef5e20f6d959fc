import ChardAIClients

/// The records of one environment's collections. See ``EnvironmentVectorStore``.
struct EnvironmentRecordStore: VectorRecordStore {
    let base: any VectorRecordStore
    let prefix: String

    var engine: String { base.engine }
    var normalizesCosine: Bool { base.normalizesCosine }

    func names() async throws -> [String] {
        try await base.names()
            .filter { EnvironmentVectorStore.isCollection($0, inEnvironmentWithPrefix: prefix) }
            .map { String($0.dropFirst(prefix.count)) }
    }

    func definition(of collection: String) async throws -> CollectionDefinition? {
        try await base.definition(of: prefix + collection)
    }

    func create(_ collection: String, like definition: CollectionDefinition) async throws {
        try await base.create(prefix + collection, like: definition)
    }

    func keys(in collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage {
        try await base.keys(in: prefix + collection, from: cursor, limit: limit)
    }

    func records(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord] {
        try await base.records(keys, in: prefix + collection)
    }

    func add(_ records: [StoredRecord], to collection: String, spelling: DoubleSpelling) async throws {
        try await base.add(records, to: prefix + collection, spelling: spelling)
    }

    func delete(_ keys: [RecordKey], from collection: String) async throws {
        try await base.delete(keys, from: prefix + collection)
    }

    func key(for id: String) -> RecordKey { base.key(for: id) }
    func point(of record: StoredRecord) -> VectorPoint { base.point(of: record) }
    func record(of point: VectorPoint) -> StoredRecord { base.record(of: point) }
}
