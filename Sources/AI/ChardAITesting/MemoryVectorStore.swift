import ChardAIClients
import ChardTenantStore
import Synchronization

/// A vector store in memory, which computes every cosine.
package final class MemoryVectorStore: VectorStore {
    private struct Kept {
        var collection: VectorCollection
        var points: [ExactString: VectorPoint] = [:]
    }

    package let name: String
    package let address = "memory"
    private let kept = Mutex<[String: Kept]>([:])

    package init(_ name: String) { self.name = name }

    package func check() async throws {}

    package func collections() async throws -> [VectorCollection] {
        kept.withLock { $0.values.map(\.collection).sorted { $0.name < $1.name } }
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        kept.withLock { $0[collection]?.collection }
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        kept.withLock { kept in
            if let there = kept[collection.name] { return there.collection }
            kept[collection.name] = Kept(collection: collection)
            return collection
        }
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        kept.withLock { $0.removeValue(forKey: collection) != nil }
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try change(collection) { kept in
            for point in points { kept.points[ExactString(point.id)] = point }
        }
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try change(collection) { kept in
            for point in points where kept.points[ExactString(point.id)] == nil {
                kept.points[ExactString(point.id)] = point
            }
        }
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try change(collection) { kept in ids.compactMap { kept.points[ExactString($0)] } }
    }

    package func ids(in collection: String) async throws -> [String] {
        try change(collection) { $0.points.keys.map(\.text) }
    }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        let all = try change(collection) { kept in
            kept.points.values.filter { filter?.matches($0.metadata) ?? true }.map { point in
                let score = Self.cosine(vector, point.vector)
                return VectorMatch(id: point.id, score: score, document: point.document, metadata: point.metadata)
            }
        }
        // Which of equal scores come first is left to chance, as real stores do.
        return Array(all.shuffled().sorted { $0.score > $1.score }.prefix(limit))
    }

    package func delete(ids: [String], from collection: String) async throws {
        try change(collection) { kept in
            for id in ids { kept.points[ExactString(id)] = nil }
        }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try change(collection) { kept in kept.points = kept.points.filter { !filter.matches($0.value.metadata) } }
    }

    package func count(_ collection: String) async throws -> Int {
        try change(collection) { $0.points.count }
    }

    private func change<Value: Sendable>(_ collection: String, _ body: (inout Kept) -> Value) throws -> Value {
        try kept.withLock { all in
            guard var one = all.removeValue(forKey: collection) else {
                throw VectorError(.unknownCollection(collection), "there is no collection \"\(collection)\"")
            }
            defer { all[collection] = one }
            return body(&one)
        }
    }

    private static func cosine(_ left: [Float], _ right: [Float]) -> Double {
        var product = 0.0
        var lengths = (0.0, 0.0)
        for (x, y) in zip(left, right) {
            product += Double(x) * Double(y)
            lengths.0 += Double(x) * Double(x)
            lengths.1 += Double(y) * Double(y)
        }
        let length = (lengths.0 * lengths.1).squareRoot()
        return length == 0 ? 0 : product / length
    }
}
