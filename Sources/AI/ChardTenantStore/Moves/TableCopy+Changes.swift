import ChardPostgres
import ChardSharding

/// Follows the source's log of changed rows. See `MoveWatch`.
extension TableCopy {
    struct Round {
        var count = 0
        /// Why some rows are in the log again.
        var conflict: PostgresError?
    }

    /// Empties the log. Only a full comparison may follow.
    func forgetChanges() async throws { try await forget(where: "true", []) }

    /// Copies the rows that were in the log when the call began.
    ///
    /// - Returns: Nil if `deadline` passed first.
    func copyChanges(until deadline: ContinuousClock.Instant?) async throws -> Round? {
        let newest = try await copy.source.pool.query("SELECT last_value FROM chard.row_changes_number_seq")[0].int(0)
        var round = Round()
        var last = 0
        while true {
            let entries = try await copy.source.lookUp(
                """
                SELECT number, key FROM chard.row_changes
                WHERE table_name = $1 AND tenant_id BETWEEN $2 AND $3 AND number > $4 AND number <= $5
                ORDER BY number LIMIT \(Self.pageSize)
                """,
                scope + [.int(last), .int(newest)]
            )
            let numbers = try entries.map { try $0.int(0) }
            guard let end = numbers.last else { return round }
            if let deadline, ContinuousClock.now > deadline { return nil }
            round.conflict = try await reconcile(entries.map { try $0.text(1) }) ?? round.conflict
            // Only the entries that were read: a transaction may have committed lower numbers since.
            try await forget(where: "number = ANY ($6::bigint[])", [ArrayText.of(numbers)])
            round.count += numbers.count
            last = end
        }
    }

    private var scope: [PostgresValue] { [.text(table.name), .int(copy.range.first), .int(copy.range.last)] }

    private func forget(where condition: String, _ values: [PostgresValue]) async throws {
        _ = try await copy.source.lookUp(
            """
            DELETE FROM chard.row_changes WHERE table_name = $1 AND tenant_id BETWEEN $2 AND $3 AND \(condition)
                AND EXISTS (SELECT FROM chard.moves WHERE id = $4 AND epoch = $5)
            """,
            scope + [.text(copy.part.record.id), .int(copy.token)] + values
        )
    }
}
