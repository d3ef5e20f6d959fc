import CeleryProtocol
import ChardCompression
import ChardCrypto
import ChardDurableProcesses
import ChardPostgres

/// Reads the large values of processes. They are immutable, so recently used ones are cached.
final class ArtifactStore: Sendable {
    /// A value with more bytes of JSON is an artifact.
    let limit: Int
    /// The size counts bytes of JSON. Parsed values take several times as much.
    private let known = RecentCache<CeleryValue>(size: 16 << 20)

    init(above limit: Int) { self.limit = limit }

    subscript(id: String) -> CeleryValue? { known[id] }

    func remember(_ id: String, _ value: CeleryValue, size: Int) { known.insert(value, size: size, for: id) }

    /// Forgets what has not been used since the previous call.
    func forgetUnused() { known.age() }

    /// - Parameter ask: Runs a query.
    /// - Throws: `ProcessRefusal` if an artifact is missing.
    func read(
        _ ids: Set<String>,
        _ ask: (PostgresStatement) async throws -> PostgresRows
    ) async throws -> [String: CeleryValue] {
        var found: [String: CeleryValue] = [:]
        for id in ids { found[id] = self[id] }
        let missing = ids.subtracting(found.keys)
        guard !missing.isEmpty else { return found }
        let sql = "SELECT id, value FROM chard.process_artifacts WHERE id = ANY ($1::text[])"
        for row in try await ask(PostgresStatement(sql, [ArrayText.of(missing)])) {
            let id = try row.text(0)
            let packed = try Ciphertext.decryptIfNeeded(row.bytes(1))
            let json = try Compression.decompress(.zstd, packed[...], maxBytes: .max)
            let value = try StoredJSON.parse(json)
            found[id] = value
            remember(id, value, size: json.count)
        }
        if let id = missing.first(where: { found[$0] == nil }) {
            throw ProcessRefusal("the artifact \(id) is missing from chard.process_artifacts")
        }
        return found
    }
}
