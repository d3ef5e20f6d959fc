import ChardAI
import ChardTenantStore
import Foundation
import Synchronization

/// Tenants' rows in memory, by PostgreSQL's rules.
final class MemoryRows: RowStore {
    private struct Table {
        var rows: [Int: [TenantRow]] = [:]
        var writes: [Int: Set<String>] = [:]
        var lastID: Int64 = 0
    }

    private let table = Mutex(Table())

    func prepare(_ rows: [NewTenantRow], tenant: Int) throws {
        guard tenant >= 0 else { throw TenantError.unknownTenant(tenant) }
        try NewTenantRow.check(rows)
        if let row = try rows.firstIndex(where: { try !Self.isFinite(Self.parse($0.data)) }) {
            throw TenantError.malformedJSON(row: row, reason: "a number is not finite")
        }
    }

    func insert(_ rows: [NewTenantRow], tenant: Int, task: String) throws -> Int {
        try prepare(rows, tenant: tenant)
        let now = Timestamp(Date())
        return table.withLock { table in
            guard !rows.isEmpty, table.writes[tenant, default: []].insert(task).inserted else { return 0 }
            for row in rows {
                table.lastID += 1
                let stored = TenantRow(
                    id: table.lastID,
                    agentID: row.agentID,
                    tenantID: tenant,
                    data: row.data,
                    createdAt: row.createdAt ?? now
                )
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
        try prepare([], tenant: tenant)
        let wanted = try containing.map(Self.parse)
        var page: [TenantRow] = []
        for row in table.withLock({ $0.rows[tenant] ?? [] }) where page.count < limit {
            guard row.id > after ?? 0, row.agentID == agent ?? row.agentID, row.createdAt >= since ?? row.createdAt,
                until.map({ row.createdAt < $0 }) ?? true,
                try wanted.map({ Self.contains(try Self.parse(row.data), $0) }) ?? true
            else { continue }
            page.append(row)
        }
        return page
    }

    func delete(tenant: Int, ids: [Int64]?) -> Int {
        let ids = ids.map(Set.init)
        return table.withLock { table in
            let all = table.rows[tenant] ?? []
            let kept = all.filter { ids?.contains($0.id) == false }
            table.rows[tenant] = kept
            return all.count - kept.count
        }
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

    /// The operator `@>` of `jsonb`.
    private static func contains(_ value: CeleryValue, _ part: CeleryValue) -> Bool {
        switch (value, part) {
        case (.map(let map), .map(let parts)):
            parts.allSatisfy { key, part in map[key].map { contains($0, part) } ?? false }
        case (.array(let items), .array(let parts)): parts.allSatisfy { part in items.contains { contains($0, part) } }
        case (.int(let whole), .double(let number)), (.double(let number), .int(let whole)):
            Int(exactly: number) == whole
        case (.string(let text), .string(let other)): text.utf8.elementsEqual(other.utf8)
        default: value == part
        }
    }
}
