import CeleryWorker
import ChardPostgres

/// Deletes processes and all their data from the history.
extension ProcessEngine {
    /// Processes per transaction. The subprocesses of the last one may exceed it.
    private static let most = 200
    /// Only one engine at a time deletes automatically.
    private static let lock = "SELECT pg_try_advisory_xact_lock(7235413)"

    /// Deletes in small batches, with pauses that limit the load on the database.
    ///
    /// - Parameters:
    ///   - isDryRun: Only counts them.
    ///   - share: The fraction of the time spent working.
    ///   - isExclusive: Whether to stop if another engine is already deleting.
    /// - Returns: The number of processes, including subprocesses.
    package func clear(
        _ filter: HistoryFilter,
        isDryRun: Bool = false,
        share: Double = 0.5,
        isExclusive: Bool = false
    ) async throws -> Int {
        try await prepare(makes: false)
        var place = HistoryLocation()
        var count = 0
        while true {
            try Task.checkCancellation()
            var began = ContinuousClock.now
            let statement = filter.statement(after: place)
            let rows = try await pool.query(statement.sql, statement.parameters)
            guard let last = rows.last else { return count }
            place = HistoryLocation(started: try last.text(1), id: try last.text(0))
            let found = try rows.filter { try $0.bool(2) }.map { try $0.text(0) }
            for start in stride(from: 0, to: found.count, by: Self.most) {
                let families = try await families(of: Array(found[start..<min(found.count, start + Self.most)]))
                if isDryRun {
                    count += families.values.reduce(0) { $0 + $1.count }
                } else {
                    guard let cleared = try await remove(families, isExclusive: isExclusive) else { return count }
                    count += cleared
                }
                try await Task.sleep(for: (ContinuousClock.now - began) * (1 / share - 1))
                began = .now
            }
        }
    }

    /// Each process with all its descendants, if all of them have ended.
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
        var open = Set<String>()
        for row in rows {
            let root = try row.text(0)
            families[root, default: []].append(try row.text(1))
            if try !row.bool(2) { open.insert(root) }
        }
        return families.filter { !open.contains($0.key) }
    }

    /// - Returns: The number deleted, or nil if another engine holds the lock.
    private func remove(_ families: [String: [String]], isExclusive: Bool) async throws -> Int? {
        try await pool.transaction { connection in
            if isExclusive, try await !connection.query(Self.lock)[0].bool(0) { return nil }
            // A concurrent retry or command may be reopening one of them.
            let locked = try await connection.query(
                """
                SELECT id::text FROM chard.processes WHERE id = ANY ($1::uuid[]) AND ended IS NOT NULL
                ORDER BY id FOR UPDATE SKIP LOCKED
                """,
                [ArrayText.of(families.values.joined())]
            )
            let free = Set(try locked.map { try $0.text(0) })
            let ids = families.values.filter { $0.allSatisfy(free.contains) }.flatMap(\.self)
            guard !ids.isEmpty else { return 0 }
            let those = [ArrayText.of(ids)]
            let answers = try await connection.pipeline([
                PostgresStatement(InputChanges.forget, those),
                PostgresStatement("DELETE FROM chard.process_events WHERE process = ANY ($1::uuid[])", those),
                PostgresStatement(
                    "DELETE FROM chard.process_artifact_uses WHERE process = ANY ($1::uuid[]) RETURNING artifact",
                    those
                ),
                PostgresStatement("DELETE FROM chard.process_requests WHERE process = ANY ($1::uuid[])", those),
                PostgresStatement("DELETE FROM chard.processes WHERE id = ANY ($1::uuid[])", those),
            ])
            let artifacts = Set(try answers[2].map { try $0.text(0) })
            if !artifacts.isEmpty { try await Self.removeUnused(artifacts, connection) }
            return ids.count
        }
    }

    /// New users of an artifact wait for the lock, and the second statement sees all earlier ones.
    private static func removeUnused(_ artifacts: Set<String>, _ connection: PostgresConnection) async throws {
        let those = [ArrayText.of(artifacts)]
        let ids = "SELECT id FROM chard.process_artifacts WHERE id = ANY ($1::text[]) ORDER BY id FOR UPDATE"
        _ = try await connection.query(ids, those)
        _ = try await connection.query(
            """
            DELETE FROM chard.process_artifacts a WHERE id = ANY ($1::text[])
              AND NOT EXISTS (SELECT 1 FROM chard.process_artifact_uses u WHERE u.artifact = a.id)
            """,
            those
        )
    }
}
