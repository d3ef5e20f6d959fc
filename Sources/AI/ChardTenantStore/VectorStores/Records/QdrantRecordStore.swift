import ChardAIClients

/// Qdrant's collections and points in Qdrant's own format.
struct QdrantRecordStore: VectorRecordStore {
    let store: QdrantVectorStore
    let engine = "Qdrant"
    let normalizesCosine = true

    private var client: QdrantClient { store.client }

    func names() async throws -> [String] { try await withClient { try await $0.collections() }.sorted() }

    func definition(of collection: String) async throws -> CollectionDefinition? {
        let aliases = try await withClient { try await $0.aliases() }
        guard aliases[ExactString(collection)] == nil else {
            throw VectorError(
                .refused(store: store.name),
                "\"\(collection)\" is an alias of another collection on \(store.name); delete that alias"
            )
        }

        do {
            let description = try await call("GET", on: collection, attempt: "looking for collection \(collection)")
            let ownAliases = aliases.filter { $0.value == ExactString(collection) }.map(\.key.text)
            return CollectionDefinition(qdrant: description, aliases: ownAliases)
        } catch let error as VectorError where error.kind == .unknownCollection(collection) {
            return nil
        }
    }

    func create(_ collection: String, like definition: CollectionDefinition) async throws {
        if try await self.definition(of: collection) == nil {
            let request = definition.original["request"].spelled(.roundedInRequest)
            _ = try await call("PUT", on: collection, body: request, attempt: "creating collection \(collection)")
        }
        guard let created = try await self.definition(of: collection) else { return }

        // A collection that differs in more than its indexes and aliases is not this copy, and is left alone.
        guard Self.withoutIndexesAndAliases(definition).difference(in: created) == nil else { return }
        try await createIndexes(of: definition, missingFrom: created, in: collection)
        try await createAliases(of: definition, for: collection)
    }

    private static func withoutIndexesAndAliases(_ definition: CollectionDefinition) -> CollectionDefinition {
        var definition = definition
        definition.required["indexes"] = .null
        definition.required["aliases"] = .null
        return definition
    }

    private func createIndexes(
        of definition: CollectionDefinition,
        missingFrom created: CollectionDefinition,
        in collection: String
    ) async throws {
        let existingIndexes = created.original["indexes"]
        for index in definition.original["indexes"].members where existingIndexes[index.name.text] == .null {
            let request: RawJSON = ["field_name": .string(index.name), "field_schema": index.value]
            let attempt = "creating an index in \(collection)"
            _ = try await call("PUT", on: collection, path: "/index?wait=true", body: request, attempt: attempt)
        }
    }

    private func createAliases(of definition: CollectionDefinition, for collection: String) async throws {
        for alias in definition.original["aliases"].members {
            try await withClient { client in
                // Creating an alias that exists would take it from its collection.
                guard try await client.aliases()[alias.name] == nil else { return }
                try await client.createAlias(alias.name.text, of: collection)
            }
        }
    }

    func keys(in collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage {
        let request: RawJSON = [
            "offset": cursor.key,
            "limit": RawJSON(limit),
            "with_payload": .array(["id"]),
            "with_vector": .bool(false),
        ]
        let response = try await call(
            "POST",
            on: collection,
            path: "/points/scroll",
            body: request,
            attempt: "listing ids"
        )
        let nextKey = response["next_page_offset"]
        return RecordPage(
            keys: response["points"].elements.map(key(of:)),
            next: nextKey == .null ? nil : RecordCursor(key: nextKey)
        )
    }

    func records(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord] {
        guard !keys.isEmpty else { return [] }
        let request: RawJSON = [
            "ids": .array(keys.map(\.native)),
            "with_payload": .bool(true),
            "with_vector": .bool(true),
        ]
        let response = try await call("POST", on: collection, path: "/points", body: request, attempt: "reading points")
        return response.elements.map { point in
            StoredRecord(
                key: key(of: point),
                vector: point["vector"] == .null ? [:] : point["vector"],
                fields: ["payload": .object(point["payload"].members)]
            )
        }
    }

    /// Older servers ignore `update_mode`. The caller has checked that the points are missing.
    func add(_ records: [StoredRecord], to collection: String, spelling: DoubleSpelling) async throws {
        for batch in StoredRecord.requests(records) {
            let points = batch.map { record -> RawJSON in
                [
                    "id": record.key.native,
                    "vector": record.vector,
                    "payload": record.fields["payload"].spelled(spelling),
                ]
            }
            let request: RawJSON = ["points": .array(points), "update_mode": "insert_only"]
            _ = try await call(
                "PUT",
                on: collection,
                path: "/points?wait=true",
                body: request,
                attempt: "writing points"
            )
        }
    }

    func delete(_ keys: [RecordKey], from collection: String) async throws {
        guard !keys.isEmpty else { return }
        let request: RawJSON = ["points": .array(keys.map(\.native))]
        _ = try await call(
            "POST",
            on: collection,
            path: "/points/delete?wait=true",
            body: request,
            attempt: "deleting points"
        )
    }

    func key(for id: String) -> RecordKey { RecordKey(native: RawJSON(QdrantPoint.uuid(of: id)), id: id) }

    func point(of record: StoredRecord) -> VectorPoint {
        let payload = record.fields["payload"]
        return VectorPoint(
            id: record.key.id,
            vector: record.vector.vector,
            document: payload["document"].string,
            metadata: payload["metadata"].metadata
        )
    }

    func record(of point: VectorPoint) -> StoredRecord {
        let payload: RawJSON = [
            "id": RawJSON(point.id),
            "document": point.document.map { RawJSON($0) } ?? .null,
            "metadata": RawJSON(metadata: point.metadata),
        ]
        return StoredRecord(
            key: key(for: point.id),
            vector: RawJSON(vector: point.vector),
            fields: ["payload": payload]
        )
    }

    /// Workers keep their ID in the payload. A point that another program wrote may have only Qdrant's ID, which is a
    /// number or a UUID.
    private func key(of point: RawJSON) -> RecordKey {
        let native = point["id"]
        if let id = point["payload"]["id"].string, !id.isEmpty {
            return RecordKey(native: native, id: id)
        }
        if case .number(let text) = native {
            return RecordKey(native: native, id: text)
        }
        return RecordKey(native: native, id: native.string ?? "")
    }

    /// Runs `body`, and converts the client's errors to a `VectorError`.
    private func withClient<Value>(_ body: (QdrantClient) async throws -> Value) async throws -> Value {
        try await store.told { try await body(client) }
    }

    /// Sends a request to a path below the collection's. `attempt` describes it in an error.
    private func call(
        _ method: String,
        on collection: String,
        path: String = "",
        body: RawJSON? = nil,
        attempt: String
    ) async throws -> RawJSON {
        try await store.told(collection) {
            try await client.raw(method, collection, path, body: body, attempt: attempt)
        }
    }
}
