import ChardPostgres

extension TenantRows {
    /// The app's delete triggers may insert rows, as into an audit table, so the tables are emptied repeatedly.
    private static var maxPasses: Int { 5 }
    /// How long one pass over all tables may take.
    private static var passTimeout: Duration { .seconds(600) }

    /// Deletes the tenant's rows in every table, all or none.
    ///
    /// The records of inserts remain, so that a redelivered task does not bring their rows back.
    ///
    /// - Returns: The number of rows, without transaction records.
    package func deleteAll(of tenant: Int) async throws -> Int {
        try await onPrimary(of: tenant) { shard, _ in
            let tables = try await ["public.agent_data"] + TenantTable.names(on: shard.primary)
            let statements = [TenantWrite.setTenant(tenant), Self.deletion(from: tables, tenant: tenant)]
            return try await shard.primary.transaction(begin: PostgresTransaction.beginWrite) { connection in
                var total = 0
                for _ in 0..<Self.maxPasses {
                    let count = try await Self.runPass(statements, tenant: tenant, on: connection)
                    total += count
                    if count == 0 { break }
                }

                let appTables = tables.dropFirst().filter { !$0.hasPrefix("chard.") }
                try await Self.checkAreEmpty(appTables, tenant: tenant, on: connection)

                if total == 0 { _ = try await connection.pipeline([.waitForReplicas]) }
                return total
            }
        }
    }

    /// Throws if one of the tables still shows rows of the transaction's tenant.
    private static func checkAreEmpty(_ tables: [String], tenant: Int, on connection: PostgresConnection) async throws {
        for table in tables {
            let rows = try await connection.query("SELECT FROM \(table) LIMIT 1")
            guard rows.isEmpty else {
                throw deletionError(
                    tenant,
                    reason: "\(table) kept rows; check for a trigger that skips deletes, or a task that still writes"
                )
            }
        }
    }

    /// Builds one statement for all tables, because foreign keys are checked at a statement's end. The guard trigger of
    /// `agent_data` covers all of it.
    private static func deletion(from tables: [String], tenant: Int) -> PostgresStatement {
        let deletes = tables.indices.map {
            "t\($0) AS (DELETE FROM \(tables[$0]) WHERE tenant_id = $1::int RETURNING 1)"
        }
        let counts = tables.indices.filter { tables[$0] != TenantTable.records }.map { "(SELECT count(*) FROM t\($0))" }
        return PostgresStatement(
            "WITH \(deletes.joined(separator: ", ")) SELECT \(counts.joined(separator: " + "))",
            [.int(tenant)]
        )
    }

    /// Runs the deletion once, and returns the number of deleted rows.
    private static func runPass(
        _ statements: [PostgresStatement],
        tenant: Int,
        on connection: PostgresConnection
    ) async throws -> Int {
        do {
            return try await connection.pipeline(statements, timeout: passTimeout)[1][0].int(0)
        } catch {
            // A trigger has raised an error, or has changed a row that the statement deletes.
            let triggerStates = [SQLState.raiseException, SQLState.triggeredDataChangeViolation]
            guard let state = error.sqlState, triggerStates.contains(state) else { throw error }
            let reason = [error.message, error.hint].compactMap(\.self).joined(separator: "; ")
            throw deletionError(tenant, reason: "a trigger prevents it: \(reason)")
        }
    }

    private static func deletionError(_ tenant: Int, reason: String) -> TenantError {
        .conflict("the rows of tenant \(tenant) were not deleted, because \(reason)")
    }
}
