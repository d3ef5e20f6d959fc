import CeleryProtocol
import ChardCompression
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres

/// Reads the large values of processes. They are immutable, so recently used ones are cached.
final class ArtifactStore: Sendable {
    /// A value with more bytes of JSON than this becomes an artifact.
    let limit: Int
    /// The parsed values. The cache's size counts bytes of JSON, although parsed values take several times as much.
    private let cache = RecentCache<CeleryValue>(size: 16 << 20)

    init(above limit: Int) { self.limit = limit }

    subscript(id: String) -> CeleryValue? { cache[id] }

    func remember(_ id: String, _ value: CeleryValue, size: Int) { cache.insert(value, size: size, for: id) }

    /// Forgets what has not been used since the previous call.
    func forgetUnused() { cache.age() }

    /// Returns artifacts from the cache, and reads the others from the database.
    ///
    /// - Parameter query: Runs a statement on the caller's connection or pool.
    /// - Throws: `ProcessRefusal` if an artifact is missing.
    func read(
        _ ids: Set<String>,
        _ query: (PostgresStatement) async throws -> PostgresRows
    ) async throws -> [String: CeleryValue] {
        var values: [String: CeleryValue] = [:]
        for id in ids { values[id] = self[id] }
        let missing = ids.subtracting(values.keys)
        guard !missing.isEmpty else { return values }

        let sql = "SELECT id, value FROM chard.process_artifacts WHERE id = ANY ($1::text[])"
        for row in try await query(PostgresStatement(sql, [ArrayText.of(missing)])) {
            let id = try row.text(0)
            let compressed = try Ciphertext.decryptIfNeeded(row.bytes(1))
            let json = try Compression.decompress(.zstd, compressed[...], maxBytes: .max)
            let value = try StoredJSON.parse(json)
            values[id] = value
            remember(id, value, size: json.count)
        }
        if let id = missing.first(where: { values[$0] == nil }) {
            throw ProcessRefusal("the artifact \(id) is missing from chard.process_artifacts")
        }
        return values
    }
}
