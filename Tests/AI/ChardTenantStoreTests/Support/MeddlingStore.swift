import ChardAITesting

@testable import ChardTenantStore

/// A store in memory that runs a closure after each `add` and `delete`, as a faulty server or another program would.
struct MeddlingStore: VectorStore {
    let base: MemoryVectorStore
    var name: String
    var afterAdding: @Sendable ([VectorPoint], String) async throws -> Void = { _, _ in }
    var afterDeleting: @Sendable ([String], String) async throws -> Void = { _, _ in }

    var address: String { base.address }
    var recordStore: (any VectorRecordStore)? { PointRecordStore(store: self) }

    func add(_ points: [VectorPoint], into collection: String) async throws {
        try await base.add(points, into: collection)
        try await afterAdding(points, collection)
    }

    func delete(ids: [String], from collection: String) async throws {
        try await base.delete(ids: ids, from: collection)
        try await afterDeleting(ids, collection)
    }

    func delete(where filter: VectorFilter, from collection: String) async throws {
        try await base.delete(where: filter, from: collection)
    }

    func check() async throws {}
    func collections() async throws -> [VectorCollection] { try await base.collections() }
    func describe(_ collection: String) async throws -> VectorCollection? { try await base.describe(collection) }
    func create(_ collection: VectorCollection) async throws -> VectorCollection { try await base.create(collection) }
    func deleteCollection(_ collection: String) async throws -> Bool { try await base.deleteCollection(collection) }
    func ids(in collection: String) async throws -> [String] { try await base.ids(in: collection) }
    func count(_ collection: String) async throws -> Int { try await base.count(collection) }

    func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try await base.upsert(points, into: collection)
    }

    func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try await base.points(ids, in: collection)
    }

    func search(
        _ vector: [Float],
        in name: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws
        -> [VectorMatch]
    {
        try await base.search(vector, in: name, limit: limit, where: filter)
    }
}
