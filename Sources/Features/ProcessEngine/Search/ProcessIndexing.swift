import CeleryProtocol
import ChardPostgres
import OrderedCollections

/// Indexes the inputs of processes that earlier versions started, oldest first.
extension ProcessEngine {
    /// The number of processes in a batch, which takes a few milliseconds.
    private static let indexingBatchSize = 100
    /// The time before which all transactions that began have ended.
    private static let settled = "now() - interval '1 min'"

    /// Indexes one batch, and records the progress in `chard.process_indexing`.
    ///
    /// - Returns: Whether more work is ready.
    func indexEarlier() async throws -> Bool {
        try await pool.transaction { connection in
            // Only one engine needs to do this, so the others skip the locked row.
            let progressRows = try await connection.query(
                """
                SELECT started::text, process::text, least(until, \(Self.settled))::text, until < \(Self.settled)
                FROM chard.process_indexing FOR UPDATE SKIP LOCKED
                """
            )
            guard let progress = progressRows.first else { return false }

            let end = try progress.text(2)
            let rows = try await connection.query(
                """
                SELECT id::text, name, (extract(epoch FROM started) * 1000)::bigint, state::text, started::text, project
                FROM chard.processes WHERE (started, id) > ($1::timestamptz, $2::uuid) AND started < $3::timestamptz
                  AND keys IS NULL ORDER BY started, id LIMIT \(Self.indexingBatchSize)
                """,
                [.text(try progress.text(0)), .text(try progress.text(1)), .text(end)]
            )
            try await index(rows, connection)

            let isBusy = rows.count == Self.indexingBatchSize
            // The last column says whether workers of earlier versions can no longer add processes.
            if !isBusy, try progress.bool(3) {
                _ = try await connection.query("DELETE FROM chard.process_indexing")
            } else {
                let next = isBusy ? rows.last : nil
                _ = try await connection.query(
                    "UPDATE chard.process_indexing SET started = $1::timestamptz, process = $2::uuid",
                    [.text(try next?.text(4) ?? end), .text(try next?.text(0) ?? ProcessID.smallestKey)]
                )
            }
            return isBusy
        }
    }

    /// Stores the index keys of the processes that `indexEarlier` has selected.
    private func index(_ rows: PostgresRows, _ connection: PostgresConnection) async throws {
        var changes = InputChanges()
        var keysByProcess: [(process: String, keys: String)] = []
        for row in rows {
            // The state is parsed here, because PostgreSQL cannot query JSON that contains \u0000.
            let input = try StoredJSON.parse(try row.bytes(3))["input"]?.mapValue ?? [:]
            let name = try row.text(1)
            let project = try row.nullableText(5)
            let keys = ArrayText.text(
                InputKeys.of(input, of: name, in: project, keys: celery.configuration.encryption.keys)
            )
            let process = try row.text(0)
            changes.add(process, keys, started: try row.int(2), isNew: true)
            keysByProcess.append((process, keys))
        }

        // The rows are updated in the order in which transitions lock them.
        let update = InputChanges.storeKeys(keysByProcess.sorted { $0.process < $1.process })
        for statement in changes.statements + [update] {
            _ = try await connection.query(statement.sql, statement.parameters)
        }
    }
}
