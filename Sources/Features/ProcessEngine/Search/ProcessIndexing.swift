import CeleryProtocol
import ChardPostgres
import OrderedCollections

/// Indexes the inputs of processes that earlier versions started, oldest first.
extension ProcessEngine {
    /// The batch size. A batch takes a few milliseconds.
    private static let step = 100
    /// Transactions that began earlier have ended by then.
    private static let settled = "now() - interval '1 min'"

    /// - Returns: Whether more work is ready.
    func indexEarlier() async throws -> Bool {
        try await pool.transaction { connection in
            // Only one engine needs to do this.
            let places = try await connection.query(
                """
                SELECT started::text, process::text, least(until, \(Self.settled))::text, until < \(Self.settled)
                FROM chard.process_indexing FOR UPDATE SKIP LOCKED
                """
            )
            guard let place = places.first else { return false }
            let end = try place.text(2)
            let rows = try await connection.query(
                """
                SELECT id::text, name, (extract(epoch FROM started) * 1000)::bigint, state::text, started::text, project
                FROM chard.processes WHERE (started, id) > ($1::timestamptz, $2::uuid) AND started < $3::timestamptz
                  AND keys IS NULL ORDER BY started, id LIMIT \(Self.step)
                """,
                [.text(try place.text(0)), .text(try place.text(1)), .text(end)]
            )
            let found = try rows.map { row in
                // PostgreSQL cannot query JSON that contains \u0000.
                let input = try StoredJSON.parse(try row.bytes(3))["input"]?.mapValue ?? [:]
                let name = try row.text(1)
                let project = try row.nullableText(5)
                let keys = ArrayText.text(
                    InputKeys.of(input, of: name, in: project, keys: celery.configuration.encryption.keys)
                )
                return (id: try row.text(0), started: try row.int(2), keys: keys)
            }
            var changes = InputChanges()
            for one in found { changes.add(one.id, one.keys, started: one.started, isNew: true) }
            // In the order in which transitions lock them.
            let noted = InputChanges.noting(found.map { ($0.id, $0.keys) }.sorted { $0.0 < $1.0 })
            for statement in changes.statements + [noted] {
                _ = try await connection.query(statement.sql, statement.parameters)
            }
            let isBusy = rows.count == Self.step
            if !isBusy, try place.bool(3) {
                _ = try await connection.query("DELETE FROM chard.process_indexing")
            } else {
                let next = isBusy ? rows.last : nil
                _ = try await connection.query(
                    "UPDATE chard.process_indexing SET started = $1::timestamptz, process = $2::uuid",
                    [.text(try next?.text(4) ?? end), .text(try next?.text(0) ?? ProcessID.least)]
                )
            }
            return isBusy
        }
    }
}
