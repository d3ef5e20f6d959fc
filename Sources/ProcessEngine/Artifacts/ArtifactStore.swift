import CeleryProtocol
import ChardCompression
import ChardDurableProcesses
import ChardPostgres
import Synchronization

/// Large values of processes. One never changes, so what was read or written lately is still known.
final class ArtifactStore: Sendable {
    /// Bytes of JSON that stay in memory, where they take some times as much.
    private static let most = 8 << 20
    /// What nobody has asked for in that time is forgotten.
    private static let memory = Duration.seconds(60)

    private struct Entry {
        let value: CeleryValue
        let size: Int
        var used: ContinuousClock.Instant
    }

    /// Bytes of JSON from which on a value is one.
    let limit: Int
    private let known = Mutex<[String: Entry]>([:])

    init(above limit: Int) { self.limit = limit }

    subscript(id: String) -> CeleryValue? {
        known.withLock { known in
            known[id]?.used = .now
            return known[id]?.value
        }
    }

    func remember(_ id: String, _ value: CeleryValue, size: Int) {
        known.withLock { known in
            known[id] = Entry(value: value, size: size, used: .now)
            while known.count > 1, known.values.reduce(0, { $0 + $1.size }) > Self.most {
                guard let oldest = known.min(by: { $0.value.used < $1.value.used }) else { return }
                known[oldest.key] = nil
            }
        }
    }

    func forgetUnused() {
        let time = ContinuousClock.now - Self.memory
        known.withLock { known in known = known.filter { $0.value.used > time } }
    }

    /// - Parameter ask: Asks the database.
    /// - Throws: `ProcessRefusal` when one is not there.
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
            let (id, packed) = (try row.text(0), try row.bytes(1))
            let json = try Compression.decompress(.zstd, packed[...], maxBytes: .max)
            let value = try JSONParser.parse(json)
            found[id] = value
            remember(id, value, size: json.count)
        }
        if let id = missing.first(where: { found[$0] == nil }) {
            throw ProcessRefusal("the artifact \(id) is not in chard.process_artifacts any more")
        }
        return found
    }
}
