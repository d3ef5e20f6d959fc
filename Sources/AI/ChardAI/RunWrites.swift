import ChardTenantStore
import Synchronization

/// Tracks what one attempt of a task has done with tenants' rows.
///
/// It detects a transaction name that is used twice, and keeps a repeated task from deleting the rows that its earlier
/// attempt inserted.
final class RunWrites: Sendable {
    /// Identifies a transaction or an insert of one tenant.
    private struct RecordKey: Hashable {
        let tenant: Int
        let record: String
    }

    private struct State {
        /// The named transactions that this attempt has begun.
        var transactions: Set<RecordKey> = []
        /// For each insert of this task, the IDs of its rows that this attempt has read.
        var readRows: [RecordKey: Set<Int>] = [:]
        /// For each tenant, the IDs of the rows that this attempt must not delete.
        var protectedRows: [Int: Set<Int>] = [:]
    }

    private let state = Mutex(State())

    /// Records that a transaction begins.
    ///
    /// - Returns: False if this attempt has already used the record.
    func begin(transaction record: String, tenant: Int) -> Bool {
        state.withLock { $0.transactions.insert(RecordKey(tenant: tenant, record: record)).inserted }
    }

    /// Lets the task try a failed transaction again.
    func forget(transaction record: String, tenant: Int) {
        state.withLock { _ = $0.transactions.remove(RecordKey(tenant: tenant, record: record)) }
    }

    /// Remembers which of the rows that a query returned were inserted by this task.
    ///
    /// - Parameter ownInserts: The prefix of the task's insert records.
    func note(read rows: [TenantRow], ownInserts: String) {
        for row in rows {
            guard let record = row.task, record.hasPrefix(ownInserts) else { continue }
            let key = RecordKey(tenant: row.tenantID, record: InsertRecord.firstName(record))
            state.withLock { _ = $0.readRows[key, default: []].insert(Int(row.id)) }
        }
    }

    /// Records that an insert was skipped because an earlier attempt had made it.
    ///
    /// If this attempt has already read that insert's rows, the task mistakes them for old rows that it has just
    /// replaced. They are the replacement, so they are protected from deletion.
    func note(skippedInsert record: String, tenant: Int) {
        state.withLock { state in
            guard let ids = state.readRows[RecordKey(tenant: tenant, record: record)] else { return }
            state.protectedRows[tenant, default: []].formUnion(ids)
        }
    }

    /// Returns the IDs without those of protected rows.
    func deletable(_ ids: [Int], tenant: Int) -> [Int] {
        let protected = state.withLock { $0.protectedRows[tenant] } ?? []
        return ids.filter { !protected.contains($0) }
    }
}
