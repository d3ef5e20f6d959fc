import ChardPostgres
import ChardSharding

/// The checks that a move makes on a server before it changes or deletes anything.
extension MoveServer {
    private static let minPostgresVersion = 14

    /// Checks that this is the database that the settings mean, with the current schema.
    func checkSetup() async throws {
        let row: PostgresRow
        do {
            row = try await pool.query(
                """
                SELECT (SELECT name FROM chard.server) AS name, coalesce(max(version), 0) AS version,
                    current_setting('server_version_num')::int / 10000 AS major
                FROM chard.migrations
                """
            )[0]
        } catch {
            guard error.isMissingTable else { throw error }
            throw TenantError.notMigrated(server: name, reason: error.message)
        }

        let version = try row.int("version")
        guard version <= Migration.all.count else {
            throw TenantError.newerSchema(server: name, found: version, known: Migration.all.count)
        }

        guard let storedName = try row.nullableText("name") else {
            throw TenantError.notMigrated(server: name, reason: "its setup is incomplete")
        }
        guard storedName == name else {
            throw TenantError.conflict(
                "the URL of server \(name) leads to the database of server \(storedName); correct it in shards.servers"
            )
        }

        let majorVersion = try row.int("major")
        guard majorVersion >= Self.minPostgresVersion else {
            throw TenantError.conflict(
                "server \(name) runs PostgreSQL \(majorVersion); "
                    + "upgrade it to \(Self.minPostgresVersion) or later for moves"
            )
        }
    }

    /// Checks that deleting the moved rows affects no other table.
    func checkDependents(_ range: TenantRange) async throws {
        try await checkTables(range)
        try await checkAgentDataDependents(range)
    }

    private func checkAgentDataDependents(_ range: TenantRange) async throws {
        // Finds a foreign key to agent_data, or a user's trigger that fires on DELETE (bit 8 of tgtype).
        let rows = try await pool.query(
            """
            WITH tree AS (SELECT relid FROM pg_partition_tree('public.agent_data'))
            SELECT true AS is_key, quote_ident(conname) AS name, conrelid::regclass::text AS relation FROM pg_constraint
            WHERE contype = 'f' AND conparentid = 0 AND confrelid IN (TABLE tree)
            UNION ALL
            SELECT false, quote_ident(tgname), tgrelid::regclass::text FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid
            WHERE tgrelid IN (TABLE tree) AND tgrelid <> 'public.agent_data'::regclass AND NOT tgisinternal
                AND tgenabled IN ('O', 'A') AND tgtype & 8 <> 0 AND pronamespace <> 'chard'::regnamespace
            LIMIT 1
            """
        )
        guard let row = rows.first else { return }

        let objectName = try row.text("name")
        let table = try row.text("relation")
        guard try row.bool("is_key") else {
            throw TenantError.conflict(
                "cannot move tenants \(range): deleting the moved rows would run the trigger \(objectName) of \(table) "
                    + "on server \(name); disable it during the move: ALTER TABLE agent_data DISABLE TRIGGER \(objectName)"
            )
        }
        throw TenantError.conflict(
            "cannot move tenants \(range): table \(table) on server \(name) has a foreign key to agent_data, and a "
                + "move does not copy it; drop the key (ALTER TABLE \(table) DROP CONSTRAINT \(objectName)), move "
                + "the tenants, copy their rows of \(table) yourself, and add the key again"
        )
    }

    /// Checks that the server has no rows of tenants that it does not own.
    ///
    /// - Parameter outcome: The beginning of the error message.
    func checkIsEmpty(_ range: TenantRange, outcome: String) async throws {
        for span in try await spans(of: range) {
            guard let table = span.table else { continue }
            let rows = try await lookUp(
                "SELECT tenant_id, id FROM \(table) WHERE tenant_id BETWEEN $1 AND $2 ORDER BY 1, 2 LIMIT 1",
                [.int(span.range.first), .int(span.range.last)]
            )
            guard let row = rows.first else { continue }
            throw TenantError.conflict(
                "\(outcome) server \(name) has rows of these tenants although it does not own them, such as "
                    + "\(try RowKey(row)); \(strayAdvice(table, span.range))"
            )
        }

        guard let table = try await tableWithRows(of: range) else { return }
        throw TenantError.conflict(
            "\(outcome) server \(name) has rows of these tenants in \(table) although it does not own them; "
                + strayAdvice(table, range)
        )
    }

    /// Explains how to remove rows that are on a server that does not own their tenants.
    func strayAdvice(_ table: String, _ range: TenantRange) -> String {
        "copy the rows that you need to the tenants' server, delete them on \(name) (SET chard.mover = on; DELETE FROM "
            + "\(table) WHERE tenant_id BETWEEN \(range.first) AND \(range.last)), and run the command again"
    }

    /// Returns the error for a lock that the move did not get. It names the oldest transaction that may hold it.
    func lookUpLockError(for range: TenantRange) async throws -> TenantError {
        let rows = try await pool.query(
            """
            SELECT a.pid FROM pg_locks l JOIN pg_stat_activity a USING (pid)
            WHERE a.datname = current_database() AND l.granted AND l.mode <> 'AccessShareLock'
                AND l.relation IN (
                    SELECT relid::oid FROM pg_partition_tree('public.agent_data')
                    UNION ALL SELECT relation FROM (\(TenantTable.catalog)) t
                )
            ORDER BY a.xact_start LIMIT 1
            """
        )
        let process = try rows.first.map { " (PostgreSQL process \(try $0.int("pid")))" } ?? ""
        return .moveFailed(
            range,
            reason: "a long transaction on server \(name)\(process) holds a lock on agent_data or another table "
                + "with tenants' rows; wait for it, or end it"
        )
    }
}
