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
    /// Values of up to this many bytes are stored inline, however many of them a state has.
    private static let minSize = 1 << 10

    private struct State {
        /// The artifacts that were created or loaded, by ID.
        var values: [String: CeleryValue] = [:]
        /// The IDs that were needed before they were loaded.
        var missing: Set<String> = []
        /// The JSON of the artifacts that this transaction created.
        var new: [String: [UInt8]] = [:]
    }

    private let store: ArtifactStore
    private let state = Mutex(State())
    /// The keys that encrypt all that the transaction stores, or nil without encryption.
    let keys: KeyRing?

    init(_ store: ArtifactStore, keys: KeyRing?) {
        self.store = store
        self.keys = keys
    }

    func keep(_ value: CeleryValue, among count: Int) -> String? {
        // The items of a step share the limit, so that many medium results do not make the state large.
        let limit = max(min(store.limit, Self.minSize), store.limit / max(1, count))
        guard value.mayExceed(limit) else { return nil }
        let json = StoredJSON.bytes(value)
        guard json.count > limit else { return nil }

        let id = Digest.hex(Digest.sha256(json))
        state.withLock { state in
            state.values[id] = value
            state.new[id] = json
        }
        return id
    }

    func value(_ id: String) -> CeleryValue {
        state.withLock { state in
            if let value = state.values[id] ?? store[id] { return value }
            state.missing.insert(id)
            return .null
        }
    }

    /// Returns and forgets the IDs that `value(_:)` could not resolve. The caller loads them and repeats the
    /// transition.
    func takeMissing() -> Set<String> {
        state.withLock { state in
            defer { state.missing = [] }
            return state.missing
        }
    }

    /// Adds artifacts that were loaded.
    func add(_ values: [String: CeleryValue]) {
        state.withLock { state in state.values.merge(values) { _, loaded in loaded } }
    }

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
            let compressed = try Compression.compress(.zstd, json[...])
            statements.append(
                PostgresStatement(Self.insert, [.text(id), .bytes(keys?.encrypt(compressed) ?? compressed)])
            )
        }
        return statements + [PostgresStatement(Self.insertUses, [artifacts.value, processes.value])]
    }

    /// Inserts an artifact. If it exists, the update locks its row, so that it cannot be deleted before the transaction
    /// ends.
    private static let insert = """
        INSERT INTO chard.process_artifacts (id, value) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET id = excluded.id
        """

    private static let insertUses = """
        INSERT INTO chard.process_artifact_uses (artifact, process)
        SELECT * FROM unnest($1::text[], $2::uuid[]) ON CONFLICT DO NOTHING
        """
}

extension CeleryValue {
    /// A quick, generous estimate of whether the value's JSON may exceed `limit` bytes. It stops as soon as that is
    /// possible.
    fileprivate func mayExceed(_ limit: Int) -> Bool {
        var budget = limit
        return !fits(&budget)
    }

    /// Subtracts an upper estimate of the value's bytes from `budget`, and returns whether that was enough.
    private func fits(_ budget: inout Int) -> Bool {
        switch self {
        case .null, .bool, .int, .double: budget -= 24
        // An escaped byte may take six bytes, as in \u0000.
        case .string(let text), .bigInt(let text), .datetime(let text), .date(let text), .time(let text),
            .decimal(let text), .uuid(let text):
            budget -= text.utf8.count * 6 + 50
        case .bytes(let bytes): budget -= bytes.count * 2 + 50
        case .array(let items):
            budget -= 2
            for item in items where !item.fits(&budget) { return false }
        case .map(let map):
            budget -= 2
            for (key, value) in map {
                budget -= key.utf8.count * 6 + 4
                if !value.fits(&budget) { return false }
            }
        }
        return budget >= 0
    }
}
