import ChardAI
import ChardTenantStore
import Synchronization

/// One tenant's keyed rows and transaction records.
struct MemoryKeyedRows {
    /// The JSON of each row. The keys are bytes, because PostgreSQL does not normalize Unicode as `String` does.
    private(set) var rows: [[UInt8]: String] = [:]
    /// The result of each committed transaction, by the name of its record.
    var results: [String: String?] = [:]

    /// Applies an operation, and returns the rows that it read.
    mutating func run(_ operation: KeyedOperation) -> [KeyedRow] {
        switch operation {
        case .get(let key):
            guard let data = rows[Array(key.utf8)] else { return [] }
            return [KeyedRow(key: key, data: data)]
        case .list(let prefix, let after, let limit):
            return list(prefix: prefix, after: after, limit: limit)
        case .put(let row):
            rows[Array(row.key.utf8)] = row.data
            return []
        case .delete(let key):
            rows[Array(key.utf8)] = nil
            return []
        }
    }

    private func list(prefix: String, after: String?, limit: Int) -> [KeyedRow] {
        let matching = rows.filter { key, _ in
            let isPastCursor = after?.utf8.lexicographicallyPrecedes(key) ?? true
            return key.starts(with: prefix.utf8) && isPastCursor
        }
        let sorted = matching.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        return sorted.prefix(limit).map { key, data in
            KeyedRow(key: String(decoding: key, as: UTF8.self), data: data)
        }
    }
}

/// An optimistic transaction on a copy of a tenant's keyed rows.
///
/// It commits only if its reads would still return the same rows. Otherwise ``MemoryRows`` runs it again.
final class MemoryTransaction: RowTransaction {
    private struct State {
        var rows: MemoryKeyedRows
        /// Every operation so far, with the rows that it read.
        var steps: [(operation: KeyedOperation, result: [KeyedRow])] = []
    }

    private let writes: Bool
    private let state: Mutex<State>

    init(_ rows: MemoryKeyedRows, writes: Bool) {
        self.writes = writes
        state = Mutex(State(rows: rows))
    }

    func run(_ operation: KeyedOperation) throws -> [KeyedRow] {
        try MemoryRows.check(operation)
        guard writes || !operation.isWrite else { throw TenantError.readOnly }
        return state.withLock { state in
            let result = state.rows.run(operation)
            state.steps.append((operation, result))
            return result
        }
    }

    func run(_ statement: AppStatement) throws -> SQLRows {
        throw ExceptionRecord.runtimeError("the stores in memory cannot run SQL; use TestStores.withPostgres")
    }

    /// Replays the transaction on the current rows. Returns nil if others have changed what the transaction read.
    func applied(to current: MemoryKeyedRows) -> MemoryKeyedRows? {
        var rows = current
        for step in state.withLock({ $0.steps }) {
            guard rows.run(step.operation) == step.result else { return nil }
        }
        return rows
    }
}
