import ChardPostgres

/// Brings the schema of one server up to date: steps that are noted in `chard.migrations` are not run again.
///
/// Any number may run at once: each waits for a lock on the database, then finds nothing to do. A step that fails leaves
/// nothing of itself behind.
package struct Migrator: Sendable {
    private let pool: PostgresPool

    /// The pool's user must own the database, and may create the role `chard_tenant` unless it exists.
    package init(_ pool: PostgresPool) {
        self.pool = pool
    }

    /// - Returns: The names of the steps that were run now.
    /// - Throws: `TenantError.newerSchema`, `TenantError.conflict`, or `PostgresError`.
    package func run() async throws -> [String] {
        var names: [String] = []
        while let name = try await pool.transaction(begin: PostgresTransaction.beginWrite, applyNext) {
            names.append(name)
        }
        return names
    }

    /// The lock lasts for one transaction, because a pooler would pass a session's lock on to other clients.
    private func applyNext(on connection: PostgresConnection) async throws -> String? {
        _ = try await connection.query(
            "SELECT pg_advisory_xact_lock(\(AdvisoryLock.migrations), 0)",
            timeout: .seconds(600)
        )
        try await ExistingTable.check(on: connection, at: pool.url)
        try await connection.script(
            """
            CREATE SCHEMA IF NOT EXISTS chard;
            CREATE TABLE IF NOT EXISTS chard.migrations (
                version int PRIMARY KEY, name text NOT NULL, applied_at timestamptz NOT NULL DEFAULT now()
            )
            """
        )
        let rows = try await connection.query("SELECT coalesce(max(version), 0) AS version FROM chard.migrations")
        let current = try rows[0].int("version")
        guard current <= Migration.all.count else {
            throw TenantError.newerSchema(server: pool.url.endpoint, found: current, known: Migration.all.count)
        }
        guard let step = Migration.all.first(where: { $0.version > current }) else { return nil }
        try await connection.script(step.sql, timeout: .seconds(600))
        _ = try await connection.query(
            "INSERT INTO chard.migrations (version, name) VALUES ($1, $2)",
            [.int(step.version), .text(step.name)]
        )
        return step.name
    }
}
