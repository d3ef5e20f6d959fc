import ChardAIClients

/// Chroma's collections and records in Chroma's own format.
struct ChromaRecordStore: VectorRecordStore {
    let store: ChromaVectorStore
    let engine = "Chroma"
    let normalizesCosine = false

    /// The fields that a record has beside its ID and its vector.
    private static let columns = ["documents", "metadatas", "uris"]
    /// A page overlaps the one before by its size divided by this number.
    private static let overlapDivisor = 10
    /// A page size that leaves room for the overlap within the server's quota.
    private static let reducedPageSize = ChromaClient.maxRecords * (overlapDivisor - 1) / overlapDivisor

    private var client: ChromaClient { store.client }

    func names() async throws -> [String] { try await store.collections().map(\.name) }

    func definition(of collection: String) async throws -> CollectionDefinition? {
        try await withClient { try await $0.rawCollection(collection) }.map(CollectionDefinition.init(chroma:))
    }

    /// Chroma rejects a schema together with `hnsw:` keys in the metadata, so such metadata is set in a second request.
    func create(_ collection: String, like definition: CollectionDefinition) async throws {
        let original = definition.original.spelled(.roundedInRequest)
        let hasSchema = original["schema"] != .null
        let defersMetadata = hasSchema && original["metadata"].members.contains { $0.name.text.hasPrefix("hnsw:") }
        let request: RawJSON = [
            "name": RawJSON(collection),
            "get_or_create": .bool(true),
            "schema": original["schema"],
            "configuration": hasSchema ? Self.configurationBesideSchema(of: original) : original["configuration_json"],
            "metadata": defersMetadata ? .null : original["metadata"],
        ]

        try await withClient { client in
            let existing = try await client.rawCollection(collection)
            let created = if let existing { existing } else { try await client.createRaw(request) }
            guard defersMetadata, Self.isUnfinishedCopy(created, of: definition), let id = created["id"].string else {
                return
            }
            try await client.setMetadata(original["metadata"], of: id)
        }
    }

    /// Chroma ignores a schema that has only defaults, including the default embedding function. So that function is
    /// also sent as configuration.
    private static func configurationBesideSchema(of original: RawJSON) -> RawJSON {
        let function = original["configuration_json"]["embedding_function"]
        return function["name"] == "default" ? ["embedding_function": function] : .null
    }

    /// Whether a collection matches the definition, but has neither metadata nor vectors yet.
    private static func isUnfinishedCopy(_ collection: RawJSON, of definition: CollectionDefinition) -> Bool {
        guard collection["metadata"].members.isEmpty, collection["dimension"] == .null else { return false }
        let settings = CollectionDefinition(chroma: collection).required
        return definition.required.difference(in: settings, allowingMore: true) == nil
    }

    /// Small pages are slow, because Chroma reads all records before the offset. So the page is only reduced, to fit
    /// into the quota with its overlap, if the server rejects it.
    func keys(in collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage {
        do {
            return try await page(of: collection, from: cursor, limit: limit)
        } catch let error as VectorError where error.kind == .refused(store: store.name) {
            return try await page(of: collection, from: cursor, limit: Self.reducedPageSize)
        }
    }

    /// Chroma pages by offset, and a deletion moves all later records forward. So each page starts a little early, and
    /// goes further back until it contains a key of the page before.
    private func page(of collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage {
        let overlap = limit / Self.overlapDivisor + 1
        let requestedCount = limit + overlap
        var start = max(0, cursor.offset - overlap)
        while true {
            let ids = try await store.with(collection) {
                try await client.ids(of: $0.id, offset: start, limit: requestedCount)
            }
            let keys = ids.map(key(for:))
            if let unseenKeys = Self.unseenKeys(in: keys, following: cursor, isFirstPage: start == 0) {
                let isLastPage = ids.count < requestedCount
                return RecordPage(keys: unseenKeys, next: isLastPage ? nil : RecordCursor(offset: start + ids.count))
            }
            start = max(0, start - limit)
        }
    }

    /// Returns the keys that follow those of the page before, or nil if there may be a gap between the two pages.
    private static func unseenKeys(
        in keys: [RecordKey],
        following cursor: RecordCursor,
        isFirstPage: Bool
    ) -> [RecordKey]? {
        guard let anchor = keys.firstIndex(where: cursor.anchors.contains) else { return isFirstPage ? keys : nil }
        return Array(keys[anchor...].drop(while: cursor.anchors.contains))
    }

    func records(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord] {
        var records: [StoredRecord] = []
        for batch in ChromaVectorStore.batches(of: keys) { records += try await read(batch, in: collection) }
        return records
    }

    private func read(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord] {
        let include = (Self.columns + ["embeddings"]).map { RawJSON($0) }
        let request: RawJSON = ["ids": .array(keys.map(\.native)), "include": .array(include)]
        let response = try await call("get", body: request, in: collection)

        // The response has one array for each field.
        func cell(_ column: String, row: Int) -> RawJSON { response[column].elements.dropFirst(row).first ?? .null }
        return response["ids"].elements.enumerated().map { row, id in
            var fields: RawJSON = [:]
            for column in Self.columns where cell(column, row: row) != [:] {
                fields[column] = cell(column, row: row)
            }
            let key = RecordKey(native: id, id: id.string ?? "")
            return StoredRecord(key: key, vector: cell("embeddings", row: row), fields: fields)
        }
    }

    func add(_ records: [StoredRecord], to collection: String, spelling: DoubleSpelling) async throws {
        for batch in ChromaVectorStore.batches(of: records).flatMap(StoredRecord.requests) {
            var body: RawJSON = ["ids": .array(batch.map(\.key.native)), "embeddings": .array(batch.map(\.vector))]
            for column in Self.columns {
                body[column] = .array(batch.map { $0.fields[column].spelled(spelling) })
            }
            _ = try await call("add", body: body, in: collection)
        }
    }

    func delete(_ keys: [RecordKey], from collection: String) async throws {
        for batch in ChromaVectorStore.batches(of: keys) {
            _ = try await call("delete", body: ["ids": .array(batch.map(\.native))], in: collection)
        }
    }

    func key(for id: String) -> RecordKey { RecordKey(native: RawJSON(id), id: id) }

    func point(of record: StoredRecord) -> VectorPoint {
        VectorPoint(
            id: record.key.id,
            vector: record.vector.vector,
            document: record.fields["documents"].string,
            metadata: record.fields["metadatas"].metadata
        )
    }

    func record(of point: VectorPoint) -> StoredRecord {
        let fields: RawJSON = [
            "documents": point.document.map { RawJSON($0) } ?? .null,
            "metadatas": point.metadata.isEmpty ? .null : RawJSON(metadata: point.metadata),
        ]
        return StoredRecord(key: key(for: point.id), vector: RawJSON(vector: point.vector), fields: fields)
    }

    /// Runs `body`, and converts the client's errors to a `VectorError`.
    private func withClient<Value>(_ body: (ChromaClient) async throws -> Value) async throws -> Value {
        try await store.told { try await body(client) }
    }

    private func call(_ action: String, body: RawJSON, in collection: String) async throws -> RawJSON {
        try await store.with(collection) { try await client.rawRecords(action, body, in: $0.id) }
    }
}
