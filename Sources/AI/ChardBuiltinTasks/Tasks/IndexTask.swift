import CeleryWorker
import ChardIO
import ChardTenantStore

/// `data.processing.index(tenant_id, collection, documents, model=None, agent_id=None)` embeds documents, keeps their
/// vectors in the tenant's collection and themselves as rows of the tenant. It returns `{"tenant_id", "collection",
/// "indexed", "rows", "dimension"}`.
///
/// A document is a text, or `{"id": "…", "text": "…", "metadata": {…}}`. One without an id gets one that stays the same
/// when the task is repeated; one whose id is there already takes its place among the vectors.
struct IndexTask: CeleryTask {
    typealias Output = Summary

    static let name = "data.processing.index"
    static let maxDocuments = 1_000

    var tenantID: Int
    var collection: String
    var documents: [CeleryValue]
    var model: String?
    var agentID: CeleryValue?

    struct Summary: Codable, Sendable {
        var tenantID: Int
        var collection: String
        var indexed: Int
        /// Fewer than `indexed`, namely 0, when the task ran before.
        var rows: Int
        var dimension: Int

        private enum CodingKeys: String, CodingKey {
            case tenantID = "tenant_id"
            case collection
            case indexed
            case rows
            case dimension
        }
    }

    private enum CodingKeys: String, CodingKey {
        case tenantID = "tenant_id"
        case collection
        case documents
        case model
        case agentID = "agent_id"
    }

    /// The same when the task is repeated, but not when its ID is used again with other arguments.
    private func writeID(task: String) -> String {
        let content: CeleryValue = [
            .string(collection), .array(documents), model.map(CeleryValue.string) ?? .null, agentID ?? .null,
        ]
        return "\(task)-\(Digest.hex(Digest.sha256(JSONWriter.bytes(content)).prefix(8)))"
    }

    func run(_ stores: Stores, _ context: TaskContext) async throws -> Summary {
        guard (1...Self.maxDocuments).contains(documents.count) else {
            throw ExceptionRecord.valueError("pass 1 to \(Self.maxDocuments) documents, not \(documents.count)")
        }
        let name = try TenantCollection.name(collection, of: tenantID)
        let agent = try AgentArgument.id(agentID) ?? AgentArgument.none
        let write = writeID(task: context.originalID)
        let documents = try documents.enumerated().map { try DocumentArgument($1, at: $0, write: write) }
        let rows = try stores.rows(for: context.queue)
        let new = documents.map { NewTenantRow(agentID: agent, data: $0.row(in: collection)) }

        // Each step is its own attempt, so that waiting for one server repeats no call to another.
        // Before anything is written: the documents of a failed task must not be found.
        try await context.attempt { try await rows.prepare(new, tenant: tenantID) }
        let vectors = try await context.attempt {
            try await stores.embed(documents.map(\.text), model: model, isBulk: true, owner: context.cacheOwner)
        }
        let points = zip(documents, vectors).map { document, vector in
            VectorPoint(id: document.id, vector: vector, document: document.text, metadata: document.metadata)
        }
        // Vectors first: writing them again does no harm, and a row says that its document can be found.
        try await context.attempt { try await stores.vectors().upsert(points, into: name) }
        let count = try await context.attempt {
            try await rows.insert(new, tenant: tenantID, record: context.insertRecord(of: new))
        }
        return Summary(
            tenantID: tenantID,
            collection: collection,
            indexed: points.count,
            rows: count,
            dimension: vectors.first?.count ?? 0
        )
    }
}
