import CeleryProtocol
import ChardCompression
import ChardCrypto
import ChardDurableProcesses
import ChardIO
import ChardPostgres
import OrderedCollections
import Synchronization

/// The artifacts that one transaction reads or creates.
final class BatchArtifacts: ArtifactStorage, Sendable {
    /// Smaller values are always stored inline.
    private static let least = 1 << 10

    private struct State {
        var known: [String: CeleryValue] = [:]
        var missing: Set<String> = []
        /// The JSON of the artifacts that this transaction created.
        var new: [String: [UInt8]] = [:]
    }

    private let store: ArtifactStore
    private let state = Mutex(State())
    /// Encrypts all that the transaction stores; nil without encryption.
    let keys: KeyRing?

    init(_ store: ArtifactStore, keys: KeyRing?) { (self.store, self.keys) = (store, keys) }

    func keep(_ value: CeleryValue, among count: Int) -> String? {
        let limit = max(min(store.limit, Self.least), store.limit / max(1, count))
        guard value.mayExceed(limit) else { return nil }
        let json = StoredJSON.bytes(value)
        guard json.count > limit else { return nil }
        let id = Digest.hex(Digest.sha256(json))
        state.withLock { ($0.known[id], $0.new[id]) = (value, json) }
        return id
    }

    func value(_ id: String) -> CeleryValue {
        state.withLock { state in
            if let value = state.known[id] ?? store[id] { return value }
            state.missing.insert(id)
            return .null
        }
    }

    func takeMissing() -> Set<String> {
        state.withLock { state in
            defer { state.missing = [] }
            return state.missing
        }
    }

    func add(_ values: [String: CeleryValue]) { state.withLock { $0.known.merge(values) { $1 } } }

    /// Stores the new artifacts and records which processes use them.
    ///
    /// - Parameter uses: The processes that use each artifact.
    func statements(for uses: [String: Set<String>]) throws -> [PostgresStatement] {
        guard !uses.isEmpty else { return [] }
        let new = state.withLock(\.new)
        var statements: [PostgresStatement] = []
        var artifacts = ArrayText()
        var processes = ArrayText()
        // Sorted, so that concurrent transactions cannot deadlock.
        for (id, users) in uses.sorted(by: { $0.key < $1.key }) {
            for process in users {
                artifacts.append(id)
                processes.append(process)
            }
            guard let json = new[id] else { continue }
            store.remember(id, value(id), size: json.count)
            let packed = try Compression.compress(.zstd, json[...])
            statements.append(PostgresStatement(Self.insert, [.text(id), .bytes(keys?.encrypt(packed) ?? packed)]))
        }
        return statements + [PostgresStatement(Self.use, [artifacts.value, processes.value])]
    }

    /// The update locks the row, so that it cannot be deleted before the transaction ends.
    private static let insert = """
        INSERT INTO chard.process_artifacts (id, value) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET id = excluded.id
        """

    private static let use = """
        INSERT INTO chard.process_artifact_uses (artifact, process)
        SELECT * FROM unnest($1::text[], $2::uuid[]) ON CONFLICT DO NOTHING
        """
}

extension CeleryValue {
    /// A quick estimate of whether its JSON may exceed the size. It returns early.
    fileprivate func mayExceed(_ limit: Int) -> Bool {
        var rest = limit
        return !fits(&rest)
    }

    private func fits(_ rest: inout Int) -> Bool {
        switch self {
        case .null, .bool, .int, .double: rest -= 24
        // An escaped byte may take six bytes, as in \u0000.
        case .string(let text), .bigInt(let text), .datetime(let text), .date(let text), .time(let text),
            .decimal(let text), .uuid(let text):
            rest -= text.utf8.count * 6 + 50
        case .bytes(let bytes): rest -= bytes.count * 2 + 50
        case .array(let items):
            rest -= 2
            for item in items where !item.fits(&rest) { return false }
        case .map(let map):
            rest -= 2
            for (key, value) in map {
                rest -= key.utf8.count * 6 + 4
                if !value.fits(&rest) { return false }
            }
        }
        return rest >= 0
    }
}
