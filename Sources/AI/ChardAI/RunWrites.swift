import ChardTenantStore
import Synchronization

/// What one run of a task has done with tenants' rows.
final class RunWrites: Sendable {
    private struct Name: Hashable {
        let tenant: Int
        let record: String
    }

    private struct State {
        var transactions: Set<Name> = []
        /// The IDs that the run has read of its task's own inserts.
        var readRows: [Name: Set<Int>] = [:]
        var keptRows: [Int: Set<Int>] = [:]
    }

    private let state = Mutex(State())

    /// False if the run has used this record already.
    func begin(transaction record: String, tenant: Int) -> Bool {
        state.withLock { $0.transactions.insert(Name(tenant: tenant, record: record)).inserted }
    }

    /// Lets the task try a failed transaction again.
    func forget(transaction record: String, tenant: Int) {
        state.withLock { _ = $0.transactions.remove(Name(tenant: tenant, record: record)) }
    }

    /// - Parameter ownInserts: The prefix of the task's records.
    func note(read rows: [TenantRow], ownInserts: String) {
        for row in rows {
            guard let record = row.task, record.hasPrefix(ownInserts) else { continue }
            let name = Name(tenant: row.tenantID, record: InsertRecord.firstName(record))
            state.withLock { _ = $0.readRows[name, default: []].insert(Int(row.id)) }
        }
    }

    /// An earlier attempt has made this insert. If the run has read its rows before, it takes them for old ones that it
    /// has just replaced, but they are the replacement.
    func note(skippedInsert record: String, tenant: Int) {
        state.withLock { state in
            guard let ids = state.readRows[Name(tenant: tenant, record: record)] else { return }
            state.keptRows[tenant, default: []].formUnion(ids)
        }
    }

    func deletable(_ ids: [Int], tenant: Int) -> [Int] {
        let kept = state.withLock { $0.keptRows[tenant] } ?? []
        return ids.filter { !kept.contains($0) }
    }
}
