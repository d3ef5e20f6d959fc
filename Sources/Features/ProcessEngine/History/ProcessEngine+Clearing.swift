import CeleryWorker
import ChardPostgres

/// Deletes processes and all their data from the history.
extension ProcessEngine {
    /// The number of top-level processes per transaction. Their subprocesses come on top.
    private static let batchSize = 200
    /// Takes the lock that lets only one engine at a time delete automatically.
    private static let tryLock = "SELECT pg_try_advisory_xact_lock(7235413)"

    /// Deletes the selected processes in small batches, with pauses that limit the load on the database.
    ///
    /// - Parameters:
    ///   - isDryRun: Whether to only count the processes.
    ///   - share: The fraction of the time that is spent working instead of pausing.
    ///   - isExclusive: Whether to stop if another engine is already deleting.
    /// - Returns: The number of processes, including subprocesses.
    package func clear(
        _ filter: HistoryFilter,
        isDryRun: Bool = false,
        share: Double = 0.5,
        isExclusive: Bool = false
    ) async throws -> Int {
        try await prepare(createsTables: false)
        let pausePerWorkTime = 1 / share - 1
        var cursor = HistoryCursor()
        var count = 0
        while true {
            try Task.checkCancellation()
            var began = ContinuousClock.now
            let statement = filter.statement(after: cursor)
            let rows = try await pool.query(statement.sql, statement.parameters)
            guard let last = rows.last else { return count }
            cursor = HistoryCursor(started: try last.text(1), id: try last.text(0))

            let selected = try rows.filter { try $0.bool(2) }.map { try $0.text(0) }
            for start in stride(from: 0, to: selected.count, by: Self.batchSize) {
                let families = try await families(of: Array(selected[start...].prefix(Self.batchSize)))
                if isDryRun {
                    count += families.values.joined().count
                } else {
                    guard let cleared = try await remove(families, isExclusive: isExclusive) else { return count }
                    count += cleared
                }

                let workTime = ContinuousClock.now - began
                try await Task.sleep(for: workTime * pausePerWorkTime)
                began = .now
            }
        }
    }

    /// The keys of each root and all its descendants, by the root's key. A family with an unfinished process is left
    /// out.
    private func families(of roots: [String]) async throws -> [String: [String]] {
        let rows = try await pool.query(
            """
            WITH RECURSIVE family AS (
              SELECT id AS root, id, ended FROM chard.processes WHERE id = ANY ($1::uuid[])
              UNION ALL SELECT f.root, p.id, p.ended FROM family f JOIN chard.processes p ON p.parent = f.id
            ) SELECT root::text, id::text, ended IS NOT NULL FROM family
            """,
            [ArrayText.of(roots)]
        )

        var families = [String: [String]]()
        var unfinished = Set<String>()
        for row in rows {
            let root = try row.text(0)
            families[root, default: []].append(try row.text(1))
            if try !row.bool(2) { unfinished.insert(root) }
        }
        return families.filter { !unfinished.contains($0.key) }
    }

    /// Deletes the families whose rows can all be locked.
    ///
    /// - Returns: The number of deleted processes, or nil if another engine holds the lock.
    private func remove(_ families: [String: [String]], isExclusive: Bool) async throws -> Int? {
        try await pool.transaction { connection in
            if isExclusive, try await !connection.query(Self.tryLock)[0].bool(0) { return nil }

            let ids = try await Self.lock(families, on: connection)
            if !ids.isEmpty { try await Self.delete(ids, on: connection) }
            return ids.count
        }
    }

    /// Locks the rows of the families, and returns the keys of the processes whose whole family is locked.
    private static func lock(
        _ families: [String: [String]],
        on connection: PostgresConnection
    ) async throws -> [String] {
        // A concurrent retry or command may be reopening one of them.
        let locked = try await connection.query(
            """
            SELECT id::text FROM chard.processes WHERE id = ANY ($1::uuid[]) AND ended IS NOT NULL
            ORDER BY id FOR UPDATE SKIP LOCKED
            """,
            [ArrayText.of(families.values.joined())]
        )
        let lockedIDs = Set(try locked.map { try $0.text(0) })
        return families.values.filter { $0.allSatisfy(lockedIDs.contains) }.flatMap(\.self)
    }

    /// Deletes the rows of these processes from all tables.
    private static func delete(_ ids: [String], on connection: PostgresConnection) async throws {
        let parameters = [ArrayText.of(ids)]
        let results = try await connection.pipeline([
            PostgresStatement(InputChanges.deleteEntries, parameters),
            PostgresStatement("DELETE FROM chard.process_events WHERE process = ANY ($1::uuid[])", parameters),
            PostgresStatement(
                "DELETE FROM chard.process_artifact_uses WHERE process = ANY ($1::uuid[]) RETURNING artifact",
                parameters
            ),
            PostgresStatement("DELETE FROM chard.process_requests WHERE process = ANY ($1::uuid[])", parameters),
            PostgresStatement("DELETE FROM chard.processes WHERE id = ANY ($1::uuid[])", parameters),
        ])
        let deletedUses = results[2]
        let artifacts = Set(try deletedUses.map { try $0.text(0) })
        if !artifacts.isEmpty { try await removeUnused(artifacts, on: connection) }
    }

    /// Deletes those of the artifacts that no process uses any more.
    ///
    /// Their rows are locked first. New users of an artifact then wait for the lock, and the deletion sees all earlier
    /// ones.
    private static func removeUnused(_ artifacts: Set<String>, on connection: PostgresConnection) async throws {
        let parameters = [ArrayText.of(artifacts)]
        let lockRows = "SELECT id FROM chard.process_artifacts WHERE id = ANY ($1::text[]) ORDER BY id FOR UPDATE"
        _ = try await connection.query(lockRows, parameters)
        _ = try await connection.query(
            """
            DELETE FROM chard.process_artifacts a WHERE id = ANY ($1::text[])
              AND NOT EXISTS (SELECT 1 FROM chard.process_artifact_uses u WHERE u.artifact = a.id)
            """,
            parameters
        )
    }
}
