import ChardAIClients

/// A store's collections and records in the store's own format, including what other programs wrote. Only a rebalance
/// and the status use it. Implementations are in `VectorStores/Records/`.
///
/// Every call may be repeated. Calls throw as those of ``VectorStore`` do.
package protocol VectorRecordStore: Sendable {
    /// The kind of server, `Chroma` or `Qdrant`. Stores of one engine exchange definitions and records unchanged.
    var engine: String { get }
    /// Whether the store scales the vectors of a cosine collection to length 1.
    var normalizesCosine: Bool { get }

    /// Returns the names of all collections, including those that workers cannot use.
    func names() async throws -> [String]

    /// Returns a collection's definition, or nil if there is no such collection.
    func definition(of collection: String) async throws -> CollectionDefinition?

    /// Creates the collection, or completes an interrupted creation. A different collection of that name is unchanged.
    func create(_ collection: String, like definition: CollectionDefinition) async throws

    /// Returns a page of up to about `limit` keys. Following the cursors lists every record that exists throughout, at
    /// least once.
    func keys(in collection: String, from cursor: RecordCursor, limit: Int) async throws -> RecordPage

    /// Returns the records with these keys that exist, in any order.
    func records(_ keys: [RecordKey], in collection: String) async throws -> [StoredRecord]

    /// Writes the records whose keys do not exist yet.
    func add(_ records: [StoredRecord], to collection: String, spelling: DoubleSpelling) async throws

    /// Deletes the records with these keys, if they exist.
    func delete(_ keys: [RecordKey], from collection: String) async throws

    /// The key under which a worker stores the point with this ID.
    func key(for id: String) -> RecordKey

    /// The part of a record that all engines can store.
    func point(of record: StoredRecord) -> VectorPoint

    /// The record that a worker stores for the point.
    func record(of point: VectorPoint) -> StoredRecord
}
