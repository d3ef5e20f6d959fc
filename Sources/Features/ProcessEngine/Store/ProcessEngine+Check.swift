import ChardDurableProcesses
import ChardPostgres

extension ProcessEngine {
    /// Checks that this user can run processes in the database. It changes nothing.
    ///
    /// - Returns: A summary in one line.
    /// - Throws: `ProcessRefusal` with the fix, or `PostgresError` if the server is unavailable.
    package func check() async throws -> String {
        let access = try await readAccess()
        let user = access.user
        let database = access.database
        func require(_ isAllowed: Bool?, _ problem: String, fix: String) throws {
            guard isAllowed != true else { return }
            throw ProcessRefusal("the user \(user) \(problem) in the database \(database); \(fix)")
        }

        let noTables = "database \(database): no tables yet; they are created on first use"
        guard access.hasSchema else {
            try require(
                access.canCreateSchema,
                "cannot create the schema chard",
                fix: "run CREATE SCHEMA chard AUTHORIZATION \(user)"
            )
            return noTables
        }
        try require(
            access.canUseSchema,
            "cannot use the schema chard",
            fix: "run GRANT USAGE ON SCHEMA chard TO \(user)"
        )
        try require(
            access.canWriteTables,
            "cannot read and write all tables of the schema chard",
            fix: "run GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA chard TO \(user)"
        )

        let isCurrent = access.hasVersionTable ? try await ProcessSchema.isCurrent(readers) : false
        if !isCurrent {
            try require(
                access.canCreateTables,
                "cannot create tables in the schema chard",
                fix: "run GRANT CREATE ON SCHEMA chard TO \(user)"
            )
            try require(
                access.ownsTables,
                "cannot upgrade the tables of the schema chard",
                fix: "start one worker as their owner"
            )
            return access.hasTables ? "database \(database): the tables are upgraded on first use" : noTables
        }

        let definitions = try await readers.query("SELECT count(*) FROM chard.process_definitions")[0].int(0)
        let counts = try await counts()
        let open = counts.filter { !$0.key.isOver }.values.reduce(0, +)
        return "database \(database): \(definitions) published, \(open) unfinished, \(counts[.stuck] ?? 0) stuck"
    }

    private func readAccess() async throws -> DatabaseAccess {
        let row: PostgresRow
        do {
            row = try await readers.query(DatabaseAccess.query)[0]
        } catch {
            let isMissing = error.message.contains("database \"") && error.message.contains("does not exist")
            // 3D000 is `invalid_catalog_name`.
            guard isMissing || error.sqlState == "3D000" else { throw error }
            throw ProcessRefusal("\(error); create the database, or correct processes.url")
        }
        return try DatabaseAccess(row)
    }
}

/// What exists in the database, and what the current user may do with it. A permission is nil without the schema.
private struct DatabaseAccess {
    let user: String
    let database: String
    let canCreateSchema: Bool?
    let canUseSchema: Bool?
    let canCreateTables: Bool?
    let canWriteTables: Bool?
    let ownsTables: Bool?
    let hasTables: Bool
    let hasVersionTable: Bool

    var hasSchema: Bool { canUseSchema != nil }

    init(_ row: PostgresRow) throws {
        user = try row.text(0)
        database = try row.text(1)
        canCreateSchema = try row.nullableBool(2)
        canUseSchema = try row.nullableBool(3)
        canCreateTables = try row.nullableBool(4)
        canWriteTables = try row.nullableBool(5)
        ownsTables = try row.nullableBool(6)
        hasTables = try row.bool(7)
        hasVersionTable = try row.bool(8)
    }

    static let query = """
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
