public import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

extension Tenant {
    /// A text to index.
    public struct Document: Sendable {
        /// It replaces the collection's document with the same ID.
        public var id: String
        public var text: String
        /// Strings, numbers and bools, by which a search can filter.
        public var metadata: CeleryMap
        /// Nil to have a model embed the text.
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
        /// Higher is nearer, by `vectors.metric`.
        public let score: Double
    }

    /// A tenant's vector collection. The built-in tasks `index` and `search` know it by the same name.
    public struct Collection: Sendable {
        let tenant: Tenant
        public let name: String

        private var access: StoreAccess { tenant.access }

        /// Adds or replaces documents.
        ///
        /// - Parameters:
        ///   - documents: Up to 10,000, and up to `inference.max_texts` without a vector.
        ///   - model: Embeds those without a vector. The default is `inference.embedding_model`.
        public func index(_ documents: [Document], model: String? = nil) async throws {
            let stored = try TenantCollection.name(name, of: tenant.id)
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
            let missing = documents.indices.filter { documents[$0].vector == nil }
            let vectors = try await Inference(access: access).embed(missing.map { documents[$0].text }, model: model)
            for (index, vector) in zip(missing, vectors) { points[index].vector = vector }
            try await access.call { try await $0.vectors().upsert(points, into: stored) }
        }

        /// The documents that are nearest to a text, nearest first. A collection that does not exist has none.
        ///
        /// - Parameters:
        ///   - text: It is embedded with `model`, which must be the one that embedded the documents.
        ///   - limit: From 1 to 10,000.
        ///   - conditions: On the metadata, as in Chroma: `["topic": "billing", "year": ["$gte": 2020]]`.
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

        /// The same for a vector.
        public func search(vector: [Float], limit: Int = 10, where conditions: CeleryMap = [:]) async throws -> [Match]
        {
            let filter = try VectorArguments.filter(conditions)
            let found = try await ifExists { try await $0.search(vector, in: $1, limit: limit, where: filter) }
            return (found ?? []).map {
                Match(id: $0.id, text: $0.document ?? "", metadata: VectorArguments.map($0.metadata), score: $0.score)
            }
        }

        /// The documents with these IDs that exist, in the order of the IDs.
        ///
        /// They include their vectors, so indexing them again embeds nothing. Set `vector` to nil if you change the
        /// text. A cosine collection may return vectors scaled to length 1.
        public func documents(ids: [String]) async throws -> [Document] {
            let found = try await ifExists { try await $0.points(ids, in: $1) }
            return (found ?? []).map {
                let metadata = VectorArguments.map($0.metadata)
                return Document(id: $0.id, text: $0.document ?? "", metadata: metadata, vector: $0.vector)
            }
        }

        /// The number of documents. A collection that does not exist has none.
        public func count() async throws -> Int { try await ifExists { try await $0.count($1) } ?? 0 }

        /// Deletes the documents with these IDs, if they exist.
        public func delete(ids: [String]) async throws {
            _ = try await ifExists { try await $0.delete(ids: ids, from: $1) }
        }

        /// Deletes the documents whose metadata meets the conditions.
        ///
        /// - Parameter conditions: As in a search, but not empty. To delete every document, use ``drop()``.
        public func delete(where conditions: CeleryMap) async throws {
            let filter = try VectorArguments.filter(conditions) ?? .all([])
            _ = try await ifExists { try await $0.delete(where: filter, from: $1) }
        }

        /// Deletes the collection with all its documents, if it exists. The next document creates it again.
        public func drop() async throws {
            _ = try await ifExists { try await $0.deleteCollection($1) }
        }

        private func ifExists<Value>(_ body: (Vectors, _ name: String) async throws -> Value) async throws -> Value? {
            let stored = try TenantCollection.name(name, of: tenant.id)
            return try await access.call { stores in
                do {
                    return try await body(stores.vectors(), stored)
                } catch let error as VectorError where error.kind == .unknownCollection(stored) {
                    return nil
                }
            }
        }
    }
}
