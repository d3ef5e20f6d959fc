import ChardPostgres
import ChardSharding

/// The tables that a move copies beside `agent_data`. Both servers must have the same tables and migrations.
struct MoveTables: Sendable, Equatable {
    let tables: [MoveTable]
    private let migrations: [AppMigration.Record]

    /// - Throws: `TenantError.conflict` if the servers differ.
    init(from source: MoveServer, to target: MoveServer, _ range: TenantRange) async throws {
        let names = try await TenantTable.names(on: source.pool)
        migrations = try await source.appMigrations()
        guard try await names == TenantTable.names(on: target.pool), try await migrations == target.appMigrations()
        else {
            throw TenantError.conflict(
                "cannot move tenants \(range): servers \(source.name) and \(target.name) have different migrations or "
                    + "tables; run `chard shards migrate`, with your SQL files in shards.migrations"
            )
        }

        var tables: [MoveTable] = []
        for name in names {
            tables.append(try await MoveTable(name, from: source, to: target, range))
        }
        self.tables = tables
    }

    /// Returns a string that changes with whatever replaces rows without firing the triggers of `MoveWatch`, such as
    /// TRUNCATE or a migration.
    ///
    /// - Returns: Nil if those triggers are missing or were disabled.
    func stamp(on servers: MoveServer...) async throws -> String? {
        var parts = migrations.map(\.checksum) + tables.map(\.columns.text)
        for server in servers where !tables.isEmpty {
            let rows = try await server.pool.query(
                """
                SELECT CASE WHEN bool_and(\(MoveWatch.isEnabled(on: "relid")))
                    THEN string_agg(relid || ':' || pg_relation_filenode(relid), ' ' ORDER BY relid) END
                FROM (\(TenantTable.catalog)) t, LATERAL \(TenantTable.tree(of: "t.relation")) leaf
                WHERE pg_relation_filenode(relid) IS NOT NULL
                """
            )
            guard let files = try rows[0].nullableText(0) else { return nil }
            parts.append(files)
        }
        return parts.joined(separator: "\n")
    }

    /// Makes the values of the target's sequences follow those of the source's.
    ///
    /// - Returns: False if a sequence was locked.
    func advanceSequences(from source: MoveServer, to target: MoveServer) async throws -> Bool {
        guard !migrations.isEmpty else { return true }
        let sequences = try await source.describe(
            "SELECT name, seqincrement FROM (\(AppRelations.catalog)) r JOIN pg_sequence ON seqrelid = oid"
        )
        for row in sequences {
            let name = try row.text(0)
            let step = try row.int(1)
            let last = try await source.describe("SELECT \(MoveServer.lastValue(of: name, step: step))")[0].int(0)
            guard try await target.advance(sequence: name, past: last, by: step) else { return false }
        }
        return true
    }
}

extension MoveServer {
    /// Returns the app's applied migrations. It waits for a running one, whose rows are not all visible yet.
    fileprivate func appMigrations() async throws -> [AppMigration.Record] {
        try await transaction { connection in
            guard try await !connection.query(TenantTable.catalog).isEmpty else { return [] }
            try await connection.script("SET LOCAL lock_timeout = '1s'; LOCK TABLE chard.app_migrations IN SHARE MODE")
            return try await AppMigration.applied(on: connection)
        }
    }

    /// SQL for the value before a sequence's next one. It is also right if the sequence was restarted and not used
    /// since.
    fileprivate static func lastValue(of sequence: String, step: Int) -> String {
        "(SELECT last_value - CASE WHEN is_called THEN 0 ELSE \(step) END FROM \(sequence))"
    }

    /// Moves a sequence past a value, unless it is already there. Returns false if the sequence was locked.
    fileprivate func advance(sequence: String, past last: Int, by step: Int) async throws -> Bool {
        let comparison = step > 0 ? "<" : ">"
        let isBehind = "\(Self.lastValue(of: sequence, step: step)) \(comparison) \(last)"
        guard try await describe("SELECT \(isBehind)")[0].bool(0) else { return true }

        do {
            _ = try await transaction { connection in
                try await connection.pipeline([
                    "SET LOCAL lock_timeout = '1s'",
                    // This changes nothing, but holds off nextval, so that setval cannot go backwards.
                    PostgresStatement("ALTER SEQUENCE \(sequence) INCREMENT BY \(step)"),
                    PostgresStatement(
                        "SELECT setval($1::text::regclass, \(last)) WHERE \(isBehind)",
                        [.text(sequence)]
                    ),
                ])
            }
            return true
        } catch let error as PostgresError where error.isLockFailure {
            return false
        }
    }
}
