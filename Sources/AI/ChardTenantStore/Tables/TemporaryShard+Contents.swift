import ChardPostgres
import Logging

/// One tenant's rows in one table.
package struct TableContents: Sendable {
    package static let appended = "public.agent_data"
    package static let keyed = "chard.keyed_rows"

    package let tenant: Int
    package let table: String
    package let count: Int
    /// Empty unless the rows are keyed.
    package let keys: [String]

    package init(tenant: Int, table: String, count: Int, keys: [String] = []) {
        self.tenant = tenant
        self.table = table
        self.count = count
        self.keys = keys
    }
}

extension TemporaryShard {
    /// The rows of all tenants. Call it last, because it lifts the tenants' isolation from the database's owner.
    package static func contents(of rows: TenantRows, logger: Logger) async throws -> [TableContents] {
        let pool = PostgresPool(rows.layout.servers[0].url, options: PostgresPoolOptions(size: 1), logger: logger)
        do {
            let contents = try await contents(on: pool)
            await pool.close()
            return contents
        } catch {
            await pool.close()
            throw error
        }
    }

    private static func contents(on pool: PostgresPool) async throws -> [TableContents] {
        _ = try await pool.query("ALTER TABLE \(TableContents.appended) NO FORCE ROW LEVEL SECURITY")
        var keys: [Int: [String]] = [:]
        for row in try await pool.query("SELECT tenant_id, key FROM \(TableContents.keyed)") {
            keys[try row.int("tenant_id"), default: []].append(try row.text("key"))
        }
        var contents: [TableContents] = []
        for table in try await TenantTable.names(on: pool) + [TableContents.appended] where table != TenantTable.records
        {
            for row in try await pool.query("SELECT tenant_id, count(*) FROM \(table) GROUP BY tenant_id") {
                let tenant = try row.int("tenant_id")
                let own = table == TableContents.keyed ? keys[tenant] ?? [] : []
                contents.append(TableContents(tenant: tenant, table: table, count: try row.int("count"), keys: own))
            }
        }
        return contents
    }
}
