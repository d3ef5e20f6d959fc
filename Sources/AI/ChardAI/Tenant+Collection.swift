public import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

extension Tenant {
    /// A text to index.
    public struct Document: Sendable {
        /// The document's ID. Indexing replaces the collection's document with the same ID.
        public var id: String
        public var text: String
        /// Strings, numbers and bools, by which a search can filter.
        public var metadata: CeleryMap
        /// The text's vector, or nil to have a model embed the text.
        public var vector: [Float]?

        public init(id: String, text: String, metadata: CeleryMap = [:], vector: [Float]? = nil) {
            self.id = id
            self.text = text
            self.metadata = metadata
            self.vector = vector
        }
    }

    /// A document that a search has found.
    public struct Match: Sendable {
        public let id: String
        public let text: String
        public let metadata: CeleryMap
        /// The similarity by `vectors.metric`. A higher score means a nearer document.
        public let score: Double
    }

    /// A tenant's vector collection. The built-in tasks `index` and `search` use the same name for it.
    public struct Collection: Sendable {
        let tenant: Tenant
        public let name: String

        private var access: StoreAccess { tenant.access }

        /// Adds or replaces documents.
        ///
        /// - Parameters:
        ///   - documents: Up to 10,000, and up to `inference.max_texts` without a vector.
        ///   - model: Embeds the documents that have no vector. The default is `inference.embedding_model`.
        public func index(_ documents: [Document], model: String? = nil) async throws {
            let storedName = try TenantCollection.name(name, of: tenant.id)
            guard documents.count <= VectorRules.maxPoints else {
                throw ExceptionRecord.valueError(
                    "\(documents.count) documents are too many for one call; the limit is \(VectorRules.maxPoints)"
                )
            }

            var points = try documents.map { document in
                let metadata = try VectorArguments.metadata(document.metadata) {
                    .valueError("document \"\(document.id.prefix(60))\": \($0)")
                }
                return VectorPoint(
                    id: document.id,
                    vector: document.vector ?? [],
                    document: document.text,
                    metadata: metadata
                )
            }

            let unembedded = documents.indices.filter { documents[$0].vector == nil }
            let texts = unembedded.map { documents[$0].text }
            let vectors = try await Inference(access: access).embed(texts, model: model, isBulk: true)
            for (index, vector) in zip(unembedded, vectors) {
                points[index].vector = vector
            }

            try await access.call { try await $0.vectors().upsert(points, into: storedName) }
        }

        /// Returns the documents that are nearest to a text, nearest first. A collection that does not exist has none.
        ///
        /// - Parameters:
        ///   - text: The query. It is embedded with `model`, which must be the one that embedded the documents.
        ///   - limit: The maximum number of matches, from 1 to 10,000.
        ///   - conditions: A filter on the metadata, as in Chroma: `["topic": "billing", "year": ["$gte": 2020]]`.
        ///   - model: The default is `inference.embedding_model`.
        public func search(
            _ text: String,
            limit: Int = 10,
            where conditions: CeleryMap = [:],
            model: String? = nil
        ) async throws -> [Match] {
            let vector = try await Inference(access: access).embed([text], model: model).first ?? []
            return try await search(vector: vector, limit: limit, where: conditions)
        }

        /// Returns the documents that are nearest to a vector, nearest first.
        public func search(
            vector: [Float],
            limit: Int = 10,
            where conditions: CeleryMap = [:]
        ) async throws -> [Match] {
            let filter = try VectorArguments.filter(conditions)
            let matches = try await ifExists { vectors, name in
                try await vectors.search(vector, in: name, limit: limit, where: filter)
            }
            return (matches ?? []).map { match in
                Match(
                    id: match.id,
                    text: match.document ?? "",
                    metadata: VectorArguments.map(match.metadata),
                    score: match.score
                )
            }
        }

        /// Returns the documents with these IDs that exist, in the order of the IDs.
        ///
        /// They include their vectors, so indexing them again embeds nothing. Set `vector` to nil if you change the
        /// text. A cosine collection may return vectors scaled to length 1.
        public func documents(ids: [String]) async throws -> [Document] {
            let points = try await ifExists { vectors, name in try await vectors.points(ids, in: name) }
            return (points ?? []).map { point in
                Document(
                    id: point.id,
                    text: point.document ?? "",
                    metadata: VectorArguments.map(point.metadata),
                    vector: point.vector
                )
            }
        }

        /// The number of documents. A collection that does not exist has none.
        public func count() async throws -> Int {
            try await ifExists { vectors, name in try await vectors.count(name) } ?? 0
        }

        /// Deletes the documents with these IDs, if they exist.
        public func delete(ids: [String]) async throws {
            _ = try await ifExists { vectors, name in try await vectors.delete(ids: ids, from: name) }
        }

        /// Deletes the documents whose metadata meets the conditions.
        ///
        /// - Parameter conditions: As in a search, but not empty. To delete every document, use ``drop()``.
        public func delete(where conditions: CeleryMap) async throws {
            let filter = try VectorArguments.filter(conditions) ?? .all([])
            _ = try await ifExists { vectors, name in try await vectors.delete(where: filter, from: name) }
        }

        /// Deletes the collection with all its documents, if it exists. The next document creates it again.
        public func drop() async throws {
            _ = try await ifExists { vectors, name in try await vectors.deleteCollection(name) }
        }

        /// Runs `body` with the collection's name in the store. Returns nil if the collection does not exist.
        private func ifExists<Value>(_ body: (Vectors, _ name: String) async throws -> Value) async throws -> Value? {
            let storedName = try TenantCollection.name(name, of: tenant.id)
            return try await access.call { stores in
                do {
                    return try await body(stores.vectors(), storedName)
                } catch let error as VectorError where error.kind == .unknownCollection(storedName) {
                    return nil
                }
            }
        }
    }
}
