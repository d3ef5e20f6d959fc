import ChardAI
import ChardTenantStore
import Synchronization

/// One tenant's keyed rows and transaction records.
struct MemoryKeyedRows {
    /// JSON by the bytes of the key.
    private(set) var rows: [[UInt8]: String] = [:]
    var results: [String: String?] = [:]

    mutating func run(_ operation: KeyedOperation) -> [KeyedRow] {
        switch operation {
        case .get(let key):
            return rows[Array(key.utf8)].map { [KeyedRow(key: key, data: $0)] } ?? []
        case .list(let prefix, let after, let limit):
            let page = rows.filter { key, _ in
                key.starts(with: prefix.utf8) && after?.utf8.lexicographicallyPrecedes(key) != false
            }
            return page.sorted { $0.key.lexicographicallyPrecedes($1.key) }.prefix(limit)
                .map { KeyedRow(key: String(decoding: $0.key, as: UTF8.self), data: $0.value) }
        case .put(let row):
            rows[Array(row.key.utf8)] = row.data
        case .delete(let key):
            rows[Array(key.utf8)] = nil
        }
        return []
    }
}

/// Works on a copy of the rows. It commits only if its reads would still return the same, and otherwise runs again.
final class MemoryTransaction: RowTransaction {
    private struct State {
        var rows: MemoryKeyedRows
        var steps: [(operation: KeyedOperation, found: [KeyedRow])] = []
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
            let found = state.rows.run(operation)
            state.steps.append((operation, found))
            return found
        }
    }

    func run(_ statement: AppStatement) throws -> SQLRows {
        throw ExceptionRecord.runtimeError("the stores in memory cannot run SQL; use TestStores.withPostgres")
    }

    /// Nil if others have changed what the transaction read.
    func applied(to current: MemoryKeyedRows) -> MemoryKeyedRows? {
        var rows = current
        return state.withLock { $0.steps }.allSatisfy { rows.run($0.operation) == $0.found } ? rows : nil
    }
}
