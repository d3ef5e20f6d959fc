/// The collections of one environment in a store that several may share.
///
/// Deployments without an environment use it too, because a rebalance moves every collection that a store lists.
package struct EnvironmentVectorStore: VectorStore {
    /// The start of every collection name that belongs to an environment.
    static let marker = "chard-env."

    private let store: any VectorStore
    private let prefix: String

    /// Whether a stored collection belongs to the environment with this prefix. The empty prefix stands for deployments
    /// without an environment.
    static func isCollection(_ name: String, inEnvironmentWithPrefix prefix: String) -> Bool {
        prefix.isEmpty ? !name.hasPrefix(marker) : name.hasPrefix(prefix)
    }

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
            .filter { Self.isCollection($0.name, inEnvironmentWithPrefix: prefix) }
            .map(withoutPrefix)
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        try await store.describe(storedName(collection)).map(withoutPrefix)
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        var prefixed = collection
        prefixed.name = try storedName(collection.name)
        return withoutPrefix(try await store.create(prefixed))
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        try await store.deleteCollection(storedName(collection))
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try await store.upsert(points, into: storedName(collection))
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try await store.add(points, into: storedName(collection))
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try await store.points(ids, in: storedName(collection))
    }

    package func ids(in collection: String) async throws -> [String] { try await store.ids(in: storedName(collection)) }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        try await store.search(vector, in: storedName(collection), limit: limit, where: filter)
    }

    package func delete(ids: [String], from collection: String) async throws {
        try await store.delete(ids: ids, from: storedName(collection))
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try await store.delete(where: filter, from: storedName(collection))
    }

    package func count(_ collection: String) async throws -> Int { try await store.count(storedName(collection)) }

    /// Returns the name that a collection has in the shared store.
    private func storedName(_ collection: String) throws(VectorError) -> String {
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
        var unprefixed = collection
        unprefixed.name = String(collection.name.dropFirst(prefix.count))
        return unprefixed
    }
}
