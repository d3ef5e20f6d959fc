import ChardPostgres

/// Finds an `agent_data` table that Chard did not create, before the first migration fails on it.
enum ExistingTable {
    /// Throws if a database without Chard's schema already has a relation with one of the names that Chard needs.
    ///
    /// This includes the sequence and indexes that a renamed table leaves behind. The migration would use that sequence
    /// without an error.
    static func check(on connection: PostgresConnection, at url: PostgresURL) async throws {
        let isUnmigrated = try await connection.query("SELECT to_regclass('chard.task_writes') IS NULL")[0].bool(0)
        guard isUnmigrated else { return }

        let rows = try await connection.query(
            """
            SELECT c.relname, (pg_identify_object('pg_class'::regclass, c.oid, 0)).type AS kind, (
                SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attnum)
                FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
            ) AS columns, (
                SELECT min(refobjid::regclass::text) FROM pg_depend
                WHERE classid = 'pg_class'::regclass AND objid = c.oid AND refclassid = classid AND deptype IN ('a', 'i')
            ) AS parent
            FROM pg_class c WHERE c.relnamespace = to_regnamespace('public') AND c.relname IN (
                'agent_data', 'agent_data_id_seq', 'agent_data_agent', 'agent_data_created', 'agent_data_recent'
            ) ORDER BY c.relname LIMIT 1
            """
        )
        guard let row = rows.first else { return }

        let name = try row.text("relname")
        let parent = try row.nullableText("parent")
        var detail = ""
        if name == "agent_data" {
            detail = " (\(try row.nullableText("columns") ?? "no columns"))"
        } else if let parent {
            detail = " (of table \(parent))"
        }

        let database = url.database.map { "\($0) " } ?? ""
        throw TenantError.conflict(
            "the database \(database)at \(url.endpoint) already has the "
                + "\(try row.text("kind")) public.\(name)\(detail), which Chard did not create; this database was not "
                + "changed. Chard needs that name for its own partitioned table. Use an empty database in "
                + "shards.servers, or run `CREATE SCHEMA old; ALTER TABLE \(parent ?? "public.\(name)") SET SCHEMA old` "
                + "and migrate again. To import the old rows afterwards, see docs/extras/tenant-moves.md"
        )
    }
}
