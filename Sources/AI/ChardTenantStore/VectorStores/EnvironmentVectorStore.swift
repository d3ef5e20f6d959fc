/// The collections of one environment in a store that several may share.
///
/// Deployments without an environment use it too, because a rebalance moves every collection that a store lists.
package struct EnvironmentVectorStore: VectorStore {
    static let marker = "chard-env."

    private let store: any VectorStore
    private let prefix: String

    /// In the environment `staging`, the collection `docs` is stored as `chard-env.staging.docs`.
    package init(_ store: any VectorStore, environment: String?) {
        self.store = store
        prefix = environment.map { "\(Self.marker)\($0)." } ?? ""
    }

    package var name: String { store.name }
    package var address: String { store.address }

    package var recordStore: (any VectorRecordStore)? {
        store.recordStore.map { EnvironmentRecordStore(base: $0, prefix: prefix) }
    }

    package func check() async throws { try await store.check() }

    package func collections() async throws -> [VectorCollection] {
        try await store.collections()
            .filter { prefix.isEmpty ? !$0.name.hasPrefix(Self.marker) : $0.name.hasPrefix(prefix) }
            .map(withoutPrefix)
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        try await store.describe(stored(collection)).map(withoutPrefix)
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        var wanted = collection
        wanted.name = try stored(collection.name)
        return withoutPrefix(try await store.create(wanted))
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        try await store.deleteCollection(stored(collection))
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try await store.upsert(points, into: stored(collection))
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try await store.add(points, into: stored(collection))
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try await store.points(ids, in: stored(collection))
    }

    package func ids(in collection: String) async throws -> [String] { try await store.ids(in: stored(collection)) }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        try await store.search(vector, in: stored(collection), limit: limit, where: filter)
    }

    package func delete(ids: [String], from collection: String) async throws {
        try await store.delete(ids: ids, from: stored(collection))
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try await store.delete(where: filter, from: stored(collection))
    }

    package func count(_ collection: String) async throws -> Int { try await store.count(stored(collection)) }

    private func stored(_ collection: String) throws(VectorError) -> String {
        guard !collection.hasPrefix(Self.marker) else {
            throw VectorError(
                .badName,
                "\"\(VectorRules.shortened(collection))\" is not a valid collection name: the prefix \(Self.marker) is "
                    + "reserved for environments"
            )
        }
        return prefix + collection
    }

    private func withoutPrefix(_ collection: VectorCollection) -> VectorCollection {
        var own = collection
        own.name = String(collection.name.dropFirst(prefix.count))
        return own
    }
}
