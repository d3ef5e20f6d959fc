import ChardPostgres
import Logging

/// A summary of one tenant's rows in one table, by which a test compares two runs.
package struct TableContents: Sendable {
    /// The name of the table of appended rows.
    package static let appended = "public.agent_data"
    /// The name of the table of keyed rows.
    package static let keyed = "chard.keyed_rows"

    package let tenant: Int
    package let table: String
    package let count: Int
    /// The rows' keys, which only keyed rows have.
    package let keys: [String]

    package init(tenant: Int, table: String, count: Int, keys: [String] = []) {
        self.tenant = tenant
        self.table = table
        self.count = count
        self.keys = keys
    }
}

extension TemporaryShard {
    /// Summarizes the rows of all tenants. Call it at the end of a test, because it turns off the tenants' isolation
    /// for the database's owner.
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

        var keysByTenant: [Int: [String]] = [:]
        for row in try await pool.query("SELECT tenant_id, key FROM \(TableContents.keyed)") {
            keysByTenant[try row.int("tenant_id"), default: []].append(try row.text("key"))
        }

        let tables = try await TenantTable.names(on: pool) + [TableContents.appended]
        var contents: [TableContents] = []
        for table in tables where table != TenantTable.records {
            for row in try await pool.query("SELECT tenant_id, count(*) FROM \(table) GROUP BY tenant_id") {
                let tenant = try row.int("tenant_id")
                let rowKeys = table == TableContents.keyed ? keysByTenant[tenant] ?? [] : []
                contents.append(TableContents(tenant: tenant, table: table, count: try row.int("count"), keys: rowKeys))
            }
        }
        return contents
    }
}
