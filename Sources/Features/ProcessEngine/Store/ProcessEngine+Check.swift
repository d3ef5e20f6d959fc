import ChardDurableProcesses
import ChardPostgres

extension ProcessEngine {
    /// Checks that this user can run processes in the database. It changes nothing.
    ///
    /// - Returns: A summary in one line.
    /// - Throws: `ProcessRefusal` with the fix, or `PostgresError` if the server is unavailable.
    package func check() async throws -> String {
        let row = try await permissions()
        let user = try row.text(0)
        let database = try row.text(1)
        func require(_ column: Int, _ problem: String, fix: String) throws {
            guard try row.nullableBool(.number(column)) != true else { return }
            throw ProcessRefusal("the user \(user) \(problem) in the database \(database); \(fix)")
        }
        let empty = "database \(database): no tables yet; they are created on first use"
        guard try !row.isNull(3) else {
            try require(2, "cannot create the schema chard", fix: "run CREATE SCHEMA chard AUTHORIZATION \(user)")
            return empty
        }
        try require(3, "cannot use the schema chard", fix: "run GRANT USAGE ON SCHEMA chard TO \(user)")
        try require(
            5,
            "cannot read and write all tables of the schema chard",
            fix: "run GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA chard TO \(user)"
        )
        let hasTables = try row.bool(7)
        let isCurrent = try row.bool(8) ? try await ProcessSchema.isCurrent(readers) : false
        if !isCurrent {
            try require(
                4,
                "cannot create tables in the schema chard",
                fix: "run GRANT CREATE ON SCHEMA chard TO \(user)"
            )
            try require(6, "cannot upgrade the tables of the schema chard", fix: "start one worker as their owner")
            return hasTables ? "database \(database): the tables are upgraded on first use" : empty
        }
        let definitions = try await readers.query("SELECT count(*) FROM chard.process_definitions")[0].int(0)
        let counts = try await counts()
        let open = counts.filter { !$0.key.isOver }.values.reduce(0, +)
        return "database \(database): \(definitions) published, \(open) unfinished, \(counts[.stuck] ?? 0) stuck"
    }

    private func permissions() async throws -> PostgresRow {
        do {
            return try await readers.query(Self.permissions)[0]
        } catch {
            let isMissing = error.message.contains("database \"") && error.message.contains("does not exist")
            guard isMissing || error.sqlState == "3D000" else { throw error }
            throw ProcessRefusal("\(error); create the database, or correct processes.url")
        }
    }

    private static let permissions = """
        SELECT quote_ident(current_user), current_database(), has_database_privilege(current_database(), 'CREATE'),
          has_schema_privilege(n.oid, 'USAGE'), has_schema_privilege(n.oid, 'CREATE'), coalesce(t.writable, true),
          coalesce(t.owned, true), t.writable IS NOT NULL, coalesce(t.versioned, false)
        FROM (SELECT 1) one LEFT JOIN pg_namespace n ON n.nspname = 'chard' CROSS JOIN LATERAL (
          SELECT bool_and(has_table_privilege(c.oid, p)) AS writable, bool_and(pg_has_role(c.relowner, 'USAGE')) AS owned,
            bool_or(c.relname = 'process_schema') AS versioned
          FROM pg_class c, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) p
          WHERE c.relnamespace = n.oid AND c.relkind = 'r' AND c.relname LIKE 'process%'
        ) t
        """
}
