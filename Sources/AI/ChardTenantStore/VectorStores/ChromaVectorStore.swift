import ChardAIClients

/// Collections in one database of a Chroma server.
///
/// Chroma goes by ids of collections that it makes; they are remembered, and asked for anew when the server does not
/// know one any more, because somebody made the collection again.
package struct ChromaVectorStore: VectorStore {
    package let name: String
    package let address: String
    let client: ChromaClient
    let handles = CollectionCache<ChromaHandle>()
    var page = 4_000
    /// The collection's metadata say for which size it was made, because Chroma itself takes the first vector's.
    static let dimensionKey = "chard.dimension"

    package init(name: String, url: VectorStoreURL, token: String?, timeout: Duration) {
        self.name = name
        address = url.description
        client = ChromaClient(url, token: token, timeout: timeout)
    }

    package var recordStore: (any VectorRecordStore)? { ChromaRecordStore(store: self) }

    package func check() async throws { try await told { try await client.heartbeat() } }

    package func collections() async throws -> [VectorCollection] {
        try await told { try await client.collections() }.map(Self.collection).sorted { $0.name < $1.name }
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        guard let found = try await told({ try await client.collection(collection) }) else { return nil }
        return remembered(found)
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        guard !Self.refuses(collection.name) else {
            let name = VectorRules.shortened(collection.name)
            let reason = "a name must not be an IP address or contain two consecutive dots"
            throw VectorError(.badName, "Chroma does not allow the collection name \"\(name)\": \(reason)")
        }
        var metadata: [String: MetadataValue] = ["chard.metric": .string(collection.metric.rawValue)]
        if let dimension = collection.dimension { metadata[Self.dimensionKey] = .int(dimension) }
        let made = try await told {
            try await client.create(collection.name, space: Self.space(collection.metric), metadata: metadata)
        }
        return remembered(made)
    }

    /// Beyond what ``VectorRules`` asks of every name.
    static func refuses(_ name: String) -> Bool {
        let numbers = name.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
        return name.contains("..") || numbers.count == 4 && !numbers.contains(nil)
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        handles.forget(collection)
        return try await told { try await client.deleteCollection(collection) }
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        for part in try Self.requests(for: points) {
            try await with(collection, dimension: part.first?.vector.count) {
                try await client.add(Self.records(part), into: $0.id)
            }
        }
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        var points: [VectorPoint] = []
        for batch in Self.batches(of: ids) {
            let found = try await with(collection) {
                try await client.records(batch, include: ["embeddings", "documents", "metadatas"], from: $0.id)
            }
            points += found.ids.indices.map { index in
                VectorPoint(
                    id: found.ids[index],
                    vector: found.embeddings[index],
                    document: Self.document(found.documents[index]),
                    metadata: ExactDoubles.decode(found.metadatas[index])
                )
            }
        }
        return points
    }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        let filter = try filter.map { try ExactDoubles.encode($0) }
        let (found, metric) = try await with(collection, dimension: vector.count) { handle in
            (try await client.query(vector, limit: limit, filter: filter?.chroma, in: handle.id), handle.metric)
        }
        return found.ids.indices.map { index in
            VectorMatch(
                id: found.ids[index],
                score: metric == .euclid ? -found.distances[index] : 1 - found.distances[index],
                document: Self.document(found.documents[index]),
                metadata: ExactDoubles.decode(found.metadatas[index])
            )
        }
    }

    package func delete(ids: [String], from collection: String) async throws {
        for batch in Self.batches(of: ids) {
            try await with(collection) { try await client.delete(batch, from: $0.id) }
        }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        guard let conditions = try ExactDoubles.encode(filter).chroma else { throw VectorError.emptyFilter }
        try await with(collection) { try await client.delete(matching: conditions, from: $0.id) }
    }

    package func count(_ collection: String) async throws -> Int {
        try await with(collection) { try await client.count($0.id) }
    }
}
