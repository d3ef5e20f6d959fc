import ChardAI
import ChardTenantStore
import Foundation
import Synchronization

/// Keeps tenants' rows in memory for tests, and follows the same rules as the store in PostgreSQL.
final class MemoryRows: RowStore {
    /// The data of all tenants. Each dictionary is keyed by the tenant's ID.
    private struct Table {
        var rows: [Int: [TenantRow]] = [:]
        /// The records of the inserts that have been made, so that none is repeated.
        var writes: [Int: Set<String>] = [:]
        var keyed: [Int: MemoryKeyedRows] = [:]
        var lastID: Int64 = 0

        /// Returns the record under which an insert is made. If the task has deleted rows of an earlier attempt, the
        /// rest of them are removed, and the insert is made again under the next record.
        mutating func skipDeletedInserts(from first: InsertRecord, tenant: Int) -> InsertRecord {
            let records = writes[tenant] ?? []
            var record = first
            while records.contains(record.name + InsertRecord.deletedMark) {
                rows[tenant]?.removeAll { $0.task == record.task }
                record = record.next
            }
            return record
        }
    }

    private let table = Mutex(Table())

    /// A summary of each tenant's rows, for comparing two runs.
    var contents: [TableContents] {
        table.withLock { table in
            let appended = table.rows.map { tenant, rows in
                TableContents(tenant: tenant, table: TableContents.appended, count: rows.count)
            }
            let keyed = table.keyed.map { tenant, keyed in
                let keys = keyed.rows.keys.map { String(decoding: $0, as: UTF8.self) }
                return TableContents(tenant: tenant, table: TableContents.keyed, count: keys.count, keys: keys)
            }
            return appended + keyed
        }
    }

    func prepare(_ rows: [NewTenantRow], tenant: Int) throws {
        try Self.check(tenant: tenant)
        try NewTenantRow.check(rows)
        if let row = try rows.firstIndex(where: { try !Self.isFinite(Self.parse($0.data)) }) {
            throw TenantError.malformedJSON(row: row, reason: "a number is not finite")
        }
    }

    func insert(_ rows: [NewTenantRow], tenant: Int, record: InsertRecord) throws -> Int {
        try prepare(rows, tenant: tenant)
        let now = Timestamp(Date())
        return table.withLock { table in
            let record = table.skipDeletedInserts(from: record, tenant: tenant)
            guard !rows.isEmpty, table.writes[tenant, default: []].insert(record.name).inserted else { return 0 }

            for row in rows {
                table.lastID += 1
                var stored = TenantRow(
                    id: table.lastID,
                    agentID: row.agentID,
                    tenantID: tenant,
                    data: row.data,
                    createdAt: row.createdAt ?? now
                )
                stored.task = record.task
                table.rows[tenant, default: []].append(stored)
            }
            return rows.count
        }
    }

    func query(
        tenant: Int,
        agent: UUID?,
        containing: String?,
        since: Timestamp?,
        until: Timestamp?,
        after: Int64?,
        limit: Int
    ) throws -> [TenantRow] {
        try Self.check(tenant: tenant)
        let requiredMembers = try containing.map(Self.parse)
        var page: [TenantRow] = []
        for row in table.withLock({ $0.rows[tenant] ?? [] }) where page.count < limit {
            if let after, row.id <= after { continue }
            if let agent, row.agentID != agent { continue }
            if let since, row.createdAt < since { continue }
            if let until, row.createdAt >= until { continue }
            if let requiredMembers, try !Self.contains(Self.parse(row.data), part: requiredMembers) { continue }
            page.append(row)
        }
        return page
    }

    func delete(tenant: Int, ids: [Int64], ownInserts: String?) -> Int {
        let ids = Set(ids)
        return table.withLock { table in
            let deleted = (table.rows[tenant] ?? []).filter { ids.contains($0.id) }
            table.rows[tenant]?.removeAll { ids.contains($0.id) }
            if let ownInserts {
                for task in deleted.compactMap(\.task) where task.hasPrefix(ownInserts) {
                    table.writes[tenant]?.insert(task + InsertRecord.deletedMark)
                }
            }
            return deleted.count
        }
    }

    func deleteAll(of tenant: Int) -> Int {
        table.withLock { table in
            let keyedCount = table.keyed.removeValue(forKey: tenant)?.rows.count ?? 0
            let appendedCount = table.rows.removeValue(forKey: tenant)?.count ?? 0
            return keyedCount + appendedCount
        }
    }

    func run(_ operation: KeyedOperation, tenant: Int) throws -> [KeyedRow] {
        try Self.check(tenant: tenant)
        try Self.check(operation)
        return table.withLock { $0.keyed[tenant, default: MemoryKeyedRows()].run(operation) }
    }

    func read<Value: Sendable>(
        tenant: Int,
        _ body: @escaping @concurrent @Sendable (any RowTransaction) async throws -> Value
    ) async throws -> Value {
        try await body(MemoryTransaction(keyedRows(of: tenant), writes: false))
    }

    func write(
        tenant: Int,
        record: String,
        _ body: @escaping @concurrent @Sendable (any RowTransaction) async throws -> String?
    ) async throws -> String? {
        // The loop ends when the record has a result. After a conflict it has none, so the body runs again.
        while true {
            let rows = try keyedRows(of: tenant)
            if let stored = rows.results[record] { return stored }

            let transaction = MemoryTransaction(rows, writes: true)
            let result = try await body(transaction)
            table.withLock { table in
                let current = table.keyed[tenant] ?? MemoryKeyedRows()
                guard current.results[record] == nil, var changed = transaction.applied(to: current) else { return }
                changed.results.updateValue(result, forKey: record)
                table.keyed[tenant] = changed
            }
        }
    }

    /// Rejects an operation that PostgreSQL would reject.
    static func check(_ operation: KeyedOperation) throws {
        try operation.check()
        guard case .put(let row) = operation, try !isFinite(parse(row.data)) else { return }
        throw TenantError.malformedJSON(row: nil, reason: "a number is not finite")
    }

    private static func check(tenant: Int) throws {
        guard tenant >= 0 else { throw TenantError.unknownTenant(tenant) }
    }

    private func keyedRows(of tenant: Int) throws -> MemoryKeyedRows {
        try Self.check(tenant: tenant)
        return table.withLock { $0.keyed[tenant] } ?? MemoryKeyedRows()
    }

    private static func parse(_ json: String) throws -> CeleryValue { try JSONParser.parse(Array(json.utf8)) }

    private static func isFinite(_ value: CeleryValue) -> Bool {
        switch value {
        case .double(let number): number.isFinite
        case .array(let items): items.allSatisfy(isFinite)
        case .map(let map): map.values.allSatisfy(isFinite)
        default: true
        }
    }

    /// Whether a value contains a part, by the rules of the `jsonb` operator `@>`.
    private static func contains(_ value: CeleryValue, part: CeleryValue) -> Bool {
        switch (value, part) {
        case (.map(let map), .map(let parts)):
            parts.allSatisfy { key, part in map[key].map { contains($0, part: part) } ?? false }
        case (.array(let items), .array(let parts)):
            parts.allSatisfy { part in items.contains { item in contains(item, part: part) } }
        case (.int(let whole), .double(let number)), (.double(let number), .int(let whole)):
            Int(exactly: number) == whole
        case (.string(let text), .string(let other)): text.utf8.elementsEqual(other.utf8)
        default: value == part
        }
    }
}
