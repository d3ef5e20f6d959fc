import ChardPostgres
import ChardSharding

/// Follows the source's log of a table's changed rows, which the triggers of `MoveWatch` fill.
extension TableCopy {
    /// The result of working through the log once.
    struct Round {
        /// The number of log entries that were handled.
        var count = 0
        /// The violated constraint for which some rows were put back into the log, if any.
        var conflict: PostgresError?
    }

    /// Empties the log. A full comparison must follow, because the logged changes are lost.
    func forgetChanges() async throws { try await forget(where: "true", []) }

    /// Copies the rows that were in the log when the call began.
    ///
    /// - Returns: Nil if `deadline` passed first.
    func copyChanges(until deadline: ContinuousClock.Instant?) async throws -> Round? {
        let newestNumber = try await copy.source.pool.query("SELECT last_value FROM chard.row_changes_number_seq")[0]
            .int(0)
        var round = Round()
        var lastNumber = 0

        while true {
            let entries = try await copy.source.lookUp(
                """
                SELECT number, key FROM chard.row_changes
                WHERE table_name = $1 AND tenant_id BETWEEN $2 AND $3 AND number > $4 AND number <= $5
                ORDER BY number LIMIT \(Self.pageSize)
                """,
                scope + [.int(lastNumber), .int(newestNumber)]
            )
            let numbers = try entries.map { try $0.int(0) }
            guard let pageEnd = numbers.last else { return round }
            if let deadline, ContinuousClock.now > deadline { return nil }

            let keys = try entries.map { try $0.text(1) }
            if let conflict = try await reconcile(keys) { round.conflict = conflict }

            // Delete only the entries that were read, because a transaction may have committed lower numbers since.
            try await forget(where: "number = ANY ($6::bigint[])", [ArrayText.of(numbers)])
            round.count += numbers.count
            lastNumber = pageEnd
        }
    }

    /// The parameters `$1` to `$3`, which select this table's entries for the moving tenants.
    private var scope: [PostgresValue] { [.text(table.name), .int(copy.range.first), .int(copy.range.last)] }

    /// Deletes the entries that meet a condition, unless another mover has taken over. `values` start at `$6`.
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
