import ChardPostgres
import ChardSharding

/// Removes a range's rows from a server that does not own it.
struct MoveCleanup: Sendable {
    private static var batch: Int { 10_000 }

    let server: MoveServer
    let range: TenantRange

    /// Deletes in small transactions; partitions that held nothing else are dropped when nobody uses them.
    func run() async throws {
        try await purge()
        for partition in try await server.partitions(of: range)
        where partition.first >= range.first && partition.last <= range.last && partition.isChards {
            try await drop(partition)
        }
    }

    private func purge() async throws {
        for span in try await server.spans(of: range) {
            if let table = span.table { while try await delete(table, span.range) > 0 {} }
        }
        for table in ["chard.task_writes", "chard.deletions", "chard.changes"] {
            while try await delete(table, range) > 0 {}
        }
        let tables = try await TenantTable.names(on: server.pool)
        let bypass = try await server.triggerBypass()
        for table in tables.isEmpty ? [] : tables + ["chard.row_changes"] {
            while try await delete(table, range, after: bypass) > 0 {}
        }
    }

    /// Deletes some rows, if all tenants of the range have left the server; a move back waits meanwhile.
    private func delete(
        _ table: String,
        _ tenants: TenantRange,
        after setup: [PostgresStatement] = []
    ) async throws -> Int {
        try await server.transaction { connection in
            _ = try await connection.pipeline(setup)
            // A ctid is not unique in a partition that has partitions, so the tenant is checked twice.
            return try await connection.pipeline([
                PostgresStatement("LOCK TABLE chard.tenant_ranges IN SHARE MODE"),
                PostgresStatement(
                    """
                    DELETE FROM \(table) WHERE ctid = ANY (ARRAY(
                        SELECT ctid FROM \(table) WHERE tenant_id BETWEEN $1 AND $2 LIMIT \(Self.batch)
                    )) AND tenant_id + 0 BETWEEN $1 AND $2 AND NOT EXISTS (
                        SELECT FROM chard.tenant_ranges t WHERE t.first <= $2 AND t.last >= $1 AND t.state <> 'moved'
                    )
                    """,
                    [.int(tenants.first), .int(tenants.last)]
                ),
            ])[1].affected
        }
    }

    /// Not worth waiting for: an empty partition does no harm, and the next move of the range drops it.
    private func drop(_ partition: MoveServer.Partition) async throws {
        do {
            try await server.pool.transaction { connection in
                _ = try await connection.query("SET LOCAL lock_timeout = '1s'")
                _ = try await connection.query("LOCK TABLE chard.tenant_ranges IN SHARE MODE")
                let inUse = try await connection.query(
                    """
                    SELECT EXISTS (SELECT FROM \(partition.name)) OR EXISTS (
                        SELECT FROM chard.tenant_ranges t
                        WHERE t.first <= $2 AND t.last >= $1 AND t.state <> 'moved'
                    ) AS used
                    """,
                    [.int(partition.first), .int(partition.last)]
                )
                guard try !inUse[0].bool("used") else { return }
                _ = try await connection.query("ALTER TABLE public.agent_data DETACH PARTITION \(partition.name)")
                _ = try await connection.query("DROP TABLE \(partition.name)")
            }
        } catch let error as PostgresError where error.isLockFailure || error.sqlState == "2BP01" {
            // 2BP01: a view depends on the partition.
        }
    }
}
