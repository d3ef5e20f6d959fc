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
        let storedFilter = try ExactDoubles.encode(filter)
        do {
            return try await nearest(to: vector, in: collection, limit: limit, filter: storedFilter.qdrant)
        } catch is QdrantNeedsIntegerIndex {
            let widerFilter = storedFilter.qdrant(isExact: false)
            var candidateLimit = limit
            while true {
                // Fetch more candidates until enough pass the exact filter, or there are no more.
                let candidates = try await nearest(
                    to: vector,
                    in: collection,
                    limit: candidateLimit,
                    filter: widerFilter
                )
                let passing = candidates.filter { filter.matches($0.metadata) }
                if passing.count >= limit || candidates.count < candidateLimit { return Array(passing.prefix(limit)) }
                candidateLimit *= 2
            }
        }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        let storedFilter = try ExactDoubles.encode(filter)
        try await told(collection) {
            do {
                try await client.delete(matching: storedFilter.qdrant(isExact: true), from: collection)
            } catch is QdrantNeedsIntegerIndex {
                let widerFilter = storedFilter.qdrant(isExact: false)
                var offset: RawJSON?
                repeat {
                    let candidates = try await client.page(
                        of: collection,
                        filter: widerFilter,
                        offset: offset,
                        limit: page
                    )
                    let ids = candidates.points.filter { filter.matches(ExactDoubles.decode($0.metadata)) }.map(\.id)
                    if !ids.isEmpty { try await client.delete(ids, from: collection) }
                    offset = candidates.next
                } while offset != nil
            }
        }
    }
}
