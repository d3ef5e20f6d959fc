import ChardAIClients

/// Calls with a filter.
///
/// In strict mode, Qdrant compares integers from 2^53 only with an integer index. These calls then send a wider filter,
/// and apply the exact one to the points that it passes.
extension QdrantVectorStore {
    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        guard let filter else { return try await nearest(to: vector, in: collection, limit: limit, filter: nil) }
        let stored = try ExactDoubles.encode(filter)
        do {
            return try await nearest(to: vector, in: collection, limit: limit, filter: stored.qdrant)
        } catch is QdrantNeedsIntegerIndex {
            let wider = stored.qdrant(isExact: false)
            var asked = limit
            while true {
                let found = try await nearest(to: vector, in: collection, limit: asked, filter: wider)
                let passing = found.filter { filter.matches($0.metadata) }
                if passing.count >= limit || found.count < asked { return Array(passing.prefix(limit)) }
                asked *= 2
            }
        }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        let stored = try ExactDoubles.encode(filter)
        try await told(collection) {
            do {
                try await client.delete(matching: stored.qdrant(isExact: true), from: collection)
            } catch is QdrantNeedsIntegerIndex {
                let wider = stored.qdrant(isExact: false)
                var offset: RawJSON?
                repeat {
                    let found = try await client.page(of: collection, filter: wider, offset: offset, limit: page)
                    let ids = found.points.filter { filter.matches(ExactDoubles.decode($0.metadata)) }.map(\.id)
                    if !ids.isEmpty { try await client.delete(ids, from: collection) }
                    offset = found.next
                } while offset != nil
            }
        }
    }
}
