import ChardPostgres
import ChardSharding

/// A move's work on one server for the tables of `TenantTable`.
extension MoveServer {
    /// Returns the statements that a transaction must run before it copies or deletes rows of these tables.
    ///
    /// As in logical replication, they turn off triggers and foreign keys, because rows arrive in any order. That
    /// requires a permission, so there are no statements if the tables have neither.
    func triggerBypass() async throws -> [PostgresStatement] {
        let triggers = try await pool.query(
            """
            SELECT FROM (\(TenantTable.catalog)) t, LATERAL \(TenantTable.tree(of: "t.relation")) tree
                JOIN pg_trigger ON tgrelid = relid JOIN pg_proc p ON p.oid = tgfoid
            WHERE pronamespace <> 'chard'::regnamespace LIMIT 1
            """
        )
        return triggers.isEmpty ? [] : ["SELECT set_config('session_replication_role', 'replica', true)"]
    }

    /// Checks that no table that stays behind refers to a moved one, and that the mover may bypass triggers.
    func checkTables(_ range: TenantRange) async throws {
        let foreignKeys = try await pool.query(
            """
            WITH t AS (\(TenantTable.catalog))
            SELECT conrelid::regclass::text, name FROM pg_constraint JOIN t ON relation = confrelid
            WHERE conparentid = 0 AND conrelid NOT IN (SELECT relation FROM t) LIMIT 1
            """
        )
        if let key = foreignKeys.first {
            throw TenantError.conflict(
                "cannot move tenants \(range): table \(try key.text(0)) on server \(name) has a foreign key to "
                    + "\(try key.text(1)), but is not moved, because no migration created it; drop that key"
            )
        }

        do {
            _ = try await pool.pipeline(triggerBypass())
        } catch let error as PostgresError where error.sqlState == "42501" {
            // The state 42501 means that a permission is missing.
            let user = try await pool.query("SELECT quote_ident(current_user)")[0].text(0)
            throw TenantError.conflict(
                "cannot move tenants \(range): the move must bypass the foreign keys and triggers of your tables; run "
                    + "this as a superuser on server \(name): GRANT SET ON PARAMETER session_replication_role TO "
                    + "\(user) (before PostgreSQL 15, run the move as a superuser)"
            )
        }
    }

    /// Returns the first table that has rows of these tenants, or nil if none has any.
    func tableWithRows(of range: TenantRange) async throws -> String? {
        for table in try await TenantTable.names(on: pool) {
            let sql = "SELECT FROM \(table) WHERE tenant_id BETWEEN $1 AND $2 LIMIT 1"
            let rows = try await lookUp(sql, [.int(range.first), .int(range.last)])
            if !rows.isEmpty { return table }
        }
        return nil
    }
}
