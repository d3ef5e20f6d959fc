import ChardPostgres
import Synchronization

/// The database schema of processes, and its migration.
enum ProcessSchema {
    /// The timeout of each statement of a migration. It is long because indexing a long history is slow.
    private static let migrationTimeout = Duration.seconds(1800)

    /// Whether all migrations have been applied.
    static func isCurrent(_ pool: PostgresPool) async throws -> Bool {
        let rows = try await pool.query("SELECT version FROM chard.process_schema")
        return try rows.first.map { try $0.int(0) >= steps.count } ?? false
    }

    /// Applies the missing migrations in one transaction.
    static func install(_ pool: PostgresPool) async throws {
        try await pool.transaction { connection in
            // Concurrent migrations would conflict.
            _ = try await connection.query("SELECT pg_advisory_xact_lock(7235412)", timeout: migrationTimeout)
            // CREATE SCHEMA IF NOT EXISTS needs the CREATE permission on the database even if the schema exists.
            if try await connection.query("SELECT 1 FROM pg_namespace WHERE nspname = 'chard'").isEmpty {
                try await connection.script("CREATE SCHEMA chard")
            }

            try await connection.script("CREATE TABLE IF NOT EXISTS chard.process_schema (version integer NOT NULL)")
            let version = try await connection.query("SELECT version FROM chard.process_schema").first?.int(0) ?? 0
            guard version < steps.count else { return }

            for step in steps[version...] { try await connection.script(step, timeout: migrationTimeout) }
            _ = try await connection.query("DELETE FROM chard.process_schema")
            _ = try await connection.query("INSERT INTO chard.process_schema VALUES ($1)", [.int(steps.count)])
        }
    }
}

extension ProcessEngine {
    /// Migrates the tables before their first use.
    ///
    /// - Parameter createsTables: Whether to create missing tables. Otherwise they are an error.
    func prepare(createsTables: Bool = true) async throws {
        guard !isPrepared.load(ordering: .relaxed) else { return }
        do {
            if try await ProcessSchema.isCurrent(pool) { return isPrepared.store(true, ordering: .relaxed) }
        } catch let error as PostgresError where error.isMissingTable {
            // This query throws unless the database has the tables from before the migrations.
            if !createsTables { _ = try await pool.query("SELECT 1 FROM chard.processes LIMIT 1") }
        }
        try await ProcessSchema.install(pool)
        isPrepared.store(true, ordering: .relaxed)
    }
}
