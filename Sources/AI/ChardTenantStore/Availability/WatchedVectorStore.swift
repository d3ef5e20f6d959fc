/// Wraps a vector store in a circuit breaker. While the store is down, its calls end at once with a ``ServerOutage``.
package struct WatchedVectorStore: VectorStore {
    package let health: ServerHealth
    private let store: any VectorStore

    package init(_ store: any VectorStore, report: @escaping @Sendable (ServerOutage) -> Void) {
        self.store = store
        health = ServerHealth(
            name: "vector store \(store.name)",
            probe: { _ in await Self.probe(store) },
            error: { VectorError(.unreachable(store: store.name), "vector store \(store.name): \($0)") },
            report: report
        )
    }

    /// Returns why the store is unavailable, or nil if it responds.
    private static func probe(_ store: any VectorStore) async -> String? {
        do {
            try await store.check()
            return nil
        } catch {
            // A store that denies access is not down. Each call reports the denial itself.
            guard let error = error as? VectorError, error.isRetriable else { return nil }
            return String(error.description.trimmingPrefix("vector store \(store.name): "))
        }
    }

    package var name: String { store.name }
    package var address: String { store.address }
    package var recordStore: (any VectorRecordStore)? { store.recordStore }

    package func check() async throws { try await store.check() }

    package func collections() async throws -> [VectorCollection] { try await call { try await $0.collections() } }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        try await call { try await $0.describe(collection) }
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        try await call { try await $0.create(collection) }
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        try await call { try await $0.deleteCollection(collection) }
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try await call { try await $0.upsert(points, into: collection) }
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try await call { try await $0.add(points, into: collection) }
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try await call { try await $0.points(ids, in: collection) }
    }

    package func ids(in collection: String) async throws -> [String] {
        try await call { try await $0.ids(in: collection) }
    }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        try await call { try await $0.search(vector, in: collection, limit: limit, where: filter) }
    }

    package func delete(ids: [String], from collection: String) async throws {
        try await call { try await $0.delete(ids: ids, from: collection) }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try await call { try await $0.delete(where: filter, from: collection) }
    }

    package func count(_ collection: String) async throws -> Int { try await call { try await $0.count(collection) } }

    private func call<Value: Sendable>(
        _ body: @escaping @Sendable (any VectorStore) async throws -> Value
    ) async throws -> Value {
        try await health.call(isFailure: Self.mayBeOutage) { try await body(store) }
    }

    private static func mayBeOutage(_ error: any Error) -> Bool {
        guard let error = error as? VectorError else { return false }
        return error.isRetriable
    }
}
