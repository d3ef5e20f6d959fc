import ChardPostgres

/// Applies the app's SQL files to one server, in order and once. Each file is one transaction.
struct AppMigrator: Sendable {
    /// How long a file may run.
    private static let timeout = Duration.seconds(86_400)
    /// How long a file waits for a lock. It is short because tasks queue behind the request, but long enough for
    /// PostgreSQL to cancel an autovacuum.
    private static let lockSeconds = 2
    private static let limitLocks = "SET LOCAL lock_timeout = '\(lockSeconds)s'"
    private static let maxAttempts = 15

    let server: MoveServer
    let files: [AppMigration]

    /// Throws if the files contradict those that the server has applied.
    func check() async throws {
        _ = try await server.pool.withConnection { try await checkedNextFile(on: $0)?.number }
    }

    /// Applies the next file, and tries again if its tables are locked.
    ///
    /// - Returns: The name of the file, or nil if none was left.
    func applyNext() async throws -> String? {
        for attempt in 1..<Self.maxAttempts {
            do {
                return try await makeAttempt(attempt)
            } catch let error as PostgresError where error.isLockFailure {
                try await Task.sleep(for: .seconds(Self.lockSeconds))
            }
        }
        return try await makeAttempt(Self.maxAttempts)
    }

    /// Makes one attempt to apply the next file. Later attempts block named transactions, which lock the tables in any
    /// order and so can deadlock with the file.
    private func makeAttempt(_ attempt: Int) async throws -> String? {
        try await server.pool.transaction(begin: PostgresTransaction.beginWrite) { connection in
            _ = try await connection.query(
                "SELECT pg_advisory_xact_lock(\(AdvisoryLock.migrations), 0)",
                timeout: Self.timeout
            )
            guard let (number, file) = try await checkedNextFile(on: connection) else { return nil }

            do {
                try await connection.script(Self.limitLocks)
                if attempt > 1 { try await connection.script("LOCK TABLE \(TenantTable.records) IN SHARE MODE") }
                try await apply(file, number: number, on: connection)
            } catch let error as PostgresError where error.isLockFailure {
                guard attempt == Self.maxAttempts else { throw error }
                throw failure(
                    of: file,
                    reason: "other transactions kept its tables locked; end them, and run the command again"
                )
            } catch let error as PostgresError where error.sqlState != nil {
                throw failure(of: file, reason: Self.explain(error, in: file))
            }
            return file.record.name
        }
    }

    /// Returns the first file that the server has not applied, or nil. A server may have more files than the folder, as
    /// after a rollback of the app.
    ///
    /// - Throws: If the files contradict the applied ones, or if a move keeps the next one from being applied.
    private func checkedNextFile(on connection: PostgresConnection) async throws -> (number: Int, file: AppMigration)? {
        let applied = try await AppMigration.applied(on: connection)
        try checkFiles(match: applied)
        guard applied.count < files.count else { return nil }

        // The file could fail on the target's partial copy, and the move could then not be finished either.
        let moves = try await connection.query("SELECT first, last, target FROM chard.moves WHERE phase <> 'done'")
        if let move = moves.first {
            throw TenantError.conflict(
                "cannot apply \(files[applied.count].record.name) during a move; wait for it, or finish it: chard "
                    + "shards move --tenants \(try move.int(0))..\(try move.int(1)) --to \(try move.text(2))"
            )
        }
        return (applied.count + 1, files[applied.count])
    }

    /// Throws if an applied file has been edited, renamed, or preceded by a new one.
    private func checkFiles(match applied: [AppMigration.Record]) throws {
        for (record, file) in zip(applied, files.map(\.record)) where record != file {
            if record.name == file.name {
                throw TenantError.conflict(
                    "the migration \(file.name) was edited after server \(server.name) applied it; restore the "
                        + "file, and put the change into a new one"
                )
            }
            throw TenantError.conflict(
                "server \(server.name) applied the migration \(record.name) where the folder has \(file.name); "
                    + "keep the applied files, and name new ones so that they sort last"
            )
        }
    }

    /// Runs a file, checks the tables that it has created, and isolates their tenants.
    private func apply(_ file: AppMigration, number: Int, on connection: PostgresConnection) async throws {
        let existingRelations = try await AppRelations.existing(on: connection)
        _ = try await connection.pipeline(
            [
                // The record comes first, because a move locks this table to wait for a running migration.
                PostgresStatement(
                    "INSERT INTO chard.app_migrations (number, name, checksum) VALUES ($1, $2, $3)",
                    [.int(number), .text(file.record.name), .text(file.record.checksum)]
                ),
                PostgresStatement(AppRelations.protectSequences),
                // A file must have the same outcome on a server that its tenants have left.
                "SELECT set_config('chard.migrating', 'on', true), set_config('chard.mover', 'on', true)",
                PostgresStatement("SELECT set_config('chard.file', $1, true) IS NULL", [.text(file.sql)]),
                // EXECUTE rejects statements that would end the transaction.
                "DO $$ BEGIN EXECUTE current_setting('chard.file'); END $$",
                "RESET ROLE",
                "RESET ALL",
                PostgresStatement(Self.limitLocks),
                // Tables with pending checks cannot be altered.
                "SET CONSTRAINTS ALL IMMEDIATE",
            ],
            timeout: Self.timeout
        )

        try await AppRelations.register(except: existingRelations, on: connection)
        if let problem = try await AppTableRules.firstProblem(on: connection) {
            throw failure(of: file, reason: problem)
        }
        try await connection.script(AppRelations.isolate, timeout: Self.timeout)
    }

    private func failure(of file: AppMigration, reason: String) -> TenantError {
        .conflict("the migration \(file.record.name) was not applied to server \(server.name): \(reason)")
    }

    /// Describes a file's error, with its line and with advice for common mistakes.
    private static func explain(_ error: PostgresError, in file: AppMigration) -> String {
        if error.message.contains("EXECUTE of transaction commands") {
            return "each file runs in one transaction; remove its BEGIN and COMMIT"
        }

        var parts = [error.message, error.detail, error.hint].compactMap(\.self)
        if error.innerQuery == file.sql, let offset = error.innerOffset {
            let line = 1 + file.sql.unicodeScalars.prefix(offset).count { $0 == "\n" }
            parts[0] = "line \(line): \(error.message)"
        }
        if error.sqlState == SQLState.invalidForeignKey {
            parts.append("include tenant_id on both sides of the foreign key")
        }
        return parts.joined(separator: "; ")
    }
}
