import ChardPostgres

/// The relay's queries. They also work on an outbox that 0.1.0 installed, and they keep no state in the session.
struct OutboxTable: Sendable {
    /// A row that can never be published.
    struct Refusal: Sendable {
        let id: Int
        let label: String
        let reason: String
    }

    private static let maxBatchRows = 500
    private static let maxBatchBytes = 8 << 20
    /// The expression for a row's destination. Rows with the same destination go to the same queue.
    private static let destination = "coalesce('queue ' || queue, 'task ' || name)"
    /// Times are floats, because a cast of `infinity` to an integer would fail the whole query.
    private static let columns = """
        id, task_id, name, args, kwargs, queue, date_part('epoch', eta), date_part('epoch', expires), priority, \
        headers, date_part('epoch', created), \(destination)
        """
    private static let selectBatch = """
        SELECT \(columns) FROM (
          SELECT *, sum(size) OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) - size AS bytes_before FROM (
            SELECT *, coalesce(pg_column_size(args), 0) + pg_column_size(kwargs) AS size FROM chard.outbox
            WHERE id > $1 AND \(destination) <> ALL ($2::text[]) ORDER BY id LIMIT \(maxBatchRows)
          ) oldest
        ) sized WHERE bytes_before < \(maxBatchBytes) ORDER BY id
        """
    private static let moveRefused = """
        WITH gone AS (
          DELETE FROM chard.outbox USING unnest($1::bigint[], $2::text[]) refusal (id, reason)
          WHERE outbox.id = refusal.id RETURNING outbox.*, refusal.reason
        ) INSERT INTO chard.outbox_refused SELECT * FROM gone
        """
    /// Restores the rows from Python that a relay of 0.1.0 could not read, and therefore rejected.
    private static let restoreUnread = """
        WITH back AS (
          DELETE FROM chard.outbox_refused WHERE args IS NULL AND reason LIKE '%column 3 is NULL%' RETURNING *
        ) INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created)
        SELECT task_id, name, args, kwargs, queue, eta, expires, priority, headers, created FROM back ORDER BY id
        """

    let pool: PostgresPool

    /// Prepares the table for a new leader.
    ///
    /// - Returns: The database's time, in seconds since 1970.
    func takeOver() async throws -> Double {
        // Without the permission to delete, the same rows would be published again and again.
        _ = try await pool.pipeline([Self.delete([])])
        // This needs more permissions than publishing does. chard.retry_refused() has the same effect.
        _ = try? await pool.query(Self.restoreUnread)
        return try await pool.query("SELECT date_part('epoch', clock_timestamp())")[0].double(0)
    }

    /// The age of the oldest row in seconds, or nil if the outbox is empty.
    func age() async throws -> Double? {
        let sql = """
            SELECT date_part('epoch', clock_timestamp()) - date_part('epoch', created) FROM chard.outbox
            WHERE isfinite(created) ORDER BY id LIMIT 1
            """
        return try await pool.query(sql).first?.double(0)
    }

    /// The next batch of rows in the order of their IDs, without the rows of the given destinations.
    func rows(after id: Int, except destinations: Set<String>) async throws -> [OutboxRow] {
        try await pool.query(Self.selectBatch, [.int(id), ArrayText.of(destinations)]).map { try OutboxRow($0) }
    }

    func row(_ id: Int) async throws -> OutboxRow? {
        let rows = try await pool.query("SELECT \(Self.columns) FROM chard.outbox WHERE id = $1", [.int(id)])
        return try rows.first.map { try OutboxRow($0) }
    }

    /// Deletes sent rows and moves refused ones, even during a shutdown.
    ///
    /// No SELECT shares this transaction: a frozen relay would not read its result, and the rows would stay locked.
    func finish(sent: [Int], refused: [Refusal] = []) async throws {
        guard !sent.isEmpty || !refused.isEmpty else { return }
        // An unstructured task does not inherit the relay's cancellation.
        try await Task {
            let delete = Self.delete(sent)
            if refused.isEmpty {
                _ = try await pool.pipeline([delete])
                return
            }
            let values = [ArrayText.of(refused.map(\.id)), ArrayText.of(refused.map(\.reason))]
            do {
                _ = try await pool.pipeline([delete, PostgresStatement(Self.moveRefused, values)])
            } catch {
                // The sent rows must be deleted even if the rejected ones cannot be moved.
                _ = try? await pool.pipeline([delete])
                throw error
            }
        }.value
    }

    private static func delete(_ ids: [Int]) -> PostgresStatement {
        PostgresStatement("DELETE FROM chard.outbox WHERE id = ANY ($1::bigint[])", [ArrayText.of(ids)])
    }
}
