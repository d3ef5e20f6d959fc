import ChardAIClients
import ChardTenantStore
import Synchronization

/// A vector store in memory, for tests. A search compares the query with every point, by cosine similarity.
package final class MemoryVectorStore: VectorStore {
    private struct StoredCollection {
        var collection: VectorCollection
        var points: [ExactString: VectorPoint] = [:]
    }

    package let name: String
    package let address = "memory"
    private let stored = Mutex<[String: StoredCollection]>([:])

    package init(_ name: String) { self.name = name }

    package func check() async throws {}

    package func collections() async throws -> [VectorCollection] {
        stored.withLock { $0.values.map(\.collection).sorted { $0.name < $1.name } }
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        stored.withLock { $0[collection]?.collection }
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        stored.withLock { stored in
            if let existing = stored[collection.name] { return existing.collection }
            stored[collection.name] = StoredCollection(collection: collection)
            return collection
        }
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        stored.withLock { $0.removeValue(forKey: collection) != nil }
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try withCollection(collection) { stored in
            for point in points { stored.points[ExactString(point.id)] = point }
        }
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try withCollection(collection) { stored in
            for point in points where stored.points[ExactString(point.id)] == nil {
                stored.points[ExactString(point.id)] = point
            }
        }
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try withCollection(collection) { stored in ids.compactMap { stored.points[ExactString($0)] } }
    }

    package func ids(in collection: String) async throws -> [String] {
        try withCollection(collection) { $0.points.keys.map(\.text) }
    }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        let matches = try withCollection(collection) { stored in
            stored.points.values.filter { filter?.matches($0.metadata) ?? true }.map { point in
                let score = Self.cosine(vector, point.vector)
                return VectorMatch(id: point.id, score: score, document: point.document, metadata: point.metadata)
            }
        }
        // Real stores return equal scores in any order, so the shuffle keeps tests from relying on one.
        return Array(matches.shuffled().sorted { $0.score > $1.score }.prefix(limit))
    }

    package func delete(ids: [String], from collection: String) async throws {
        try withCollection(collection) { stored in
            for id in ids { stored.points[ExactString(id)] = nil }
        }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try withCollection(collection) { stored in
            stored.points = stored.points.filter { _, point in !filter.matches(point.metadata) }
        }
    }

    package func count(_ collection: String) async throws -> Int {
        try withCollection(collection) { $0.points.count }
    }

    /// Runs `body` on a collection under the lock. Throws if the collection does not exist.
    private func withCollection<Value: Sendable>(
        _ name: String,
        _ body: (inout StoredCollection) -> Value
    ) throws -> Value {
        try stored.withLock { collections in
            // Removing the collection lets `body` change it without a copy.
            guard var collection = collections.removeValue(forKey: name) else {
                throw VectorError(.unknownCollection(name), "there is no collection \"\(name)\"")
            }
            defer { collections[name] = collection }
            return body(&collection)
        }
    }

    private static func cosine(_ left: [Float], _ right: [Float]) -> Double {
        var product = 0.0
        var leftSquares = 0.0
        var rightSquares = 0.0
        for (x, y) in zip(left, right) {
            product += Double(x) * Double(y)
            leftSquares += Double(x) * Double(x)
            rightSquares += Double(y) * Double(y)
        }
        let length = (leftSquares * rightSquares).squareRoot()
        return length == 0 ? 0 : product / length
    }
}
