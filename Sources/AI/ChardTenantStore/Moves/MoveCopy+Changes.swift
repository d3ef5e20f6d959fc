import ChardPostgres
import ChardSharding

/// Follows the source's log of changed `agent_data` rows, which the triggers of `MoveWatch` fill.
extension MoveCopy {
    private static let changesPerPage = 5_000

    /// Empties the log. A full comparison must follow, because the logged changes are lost.
    func forgetChanges() async throws {
        _ = try await source.pool.query(
            """
            DELETE FROM chard.changes WHERE tenant_id BETWEEN $1 AND $2
                AND EXISTS (SELECT FROM chard.moves WHERE id = $3 AND epoch = $4)
            """,
            [.int(range.first), .int(range.last), .text(part.record.id), .int(token)]
        )
    }

    /// Returns the first of the keys that is not in the log.
    func firstUnchanged(of keys: [RowKey]) async throws -> RowKey? {
        try await source.lookUp(
            """
            SELECT * FROM unnest($1::int[], $2::bigint[]) AS k (tenant_id, id)
            WHERE NOT EXISTS (SELECT FROM chard.changes c WHERE c.tenant_id = k.tenant_id AND c.id = k.id) LIMIT 1
            """,
            RowKey.parameters(keys)
        ).first.map { try RowKey($0) }
    }

    /// Copies the rows that were in the log when the call began.
    ///
    /// - Returns: The number of changes, or nil if `deadline` passed first.
    func copyChanges(until deadline: ContinuousClock.Instant? = nil) async throws -> Int? {
        let newestNumber = try await source.pool.query("SELECT last_value FROM chard.changes_number_seq")[0].int(0)
        var start = RowKey(tenant: range.first, id: .min)
        var count = 0

        while true {
            let entries = try await source.lookUp(
                """
                SELECT tenant_id, id, number FROM chard.changes
                WHERE (tenant_id, id) >= ($1, $2) AND tenant_id <= $3 AND number <= $4 \
                ORDER BY 1, 2 LIMIT \(Self.changesPerPage)
                """,
                [.int(start.tenant), .int(start.id), .int(range.last), .int(newestNumber)]
            )
            let keys = try entries.map { RowKey(tenant: try $0.int(0), id: try $0.int(1)) }
            guard let last = keys.last else { return count }
            if let deadline, ContinuousClock.now > deadline { return nil }

            try await copy(differences(for: Set(keys).sorted()))
            try await copyWrites(withIDs: keys.map(\.id))

            // Delete only the entries that were read, because a transaction may have committed lower numbers since.
            _ = try await source.lookUp(
                """
                DELETE FROM chard.changes c USING unnest($1::int[], $2::bigint[], $3::bigint[]) AS k (tenant, id, number)
                WHERE c.tenant_id = k.tenant AND c.id = k.id AND c.number = k.number
                """,
                RowKey.parameters(keys) + [ArrayText.of(try entries.map { try $0.int(2) })]
            )
            start = last
            count += keys.count
        }
    }

    /// Looks up the rows' sizes on the source, by which they are divided into batches.
    private func differences(for keys: [RowKey]) async throws -> [MoveComparison.Difference] {
        var sizes: [RowKey: Int] = [:]
        for span in try await source.spans(of: range) {
            let spanKeys = keys.filter { span.range.first <= $0.tenant && $0.tenant <= span.range.last }
            guard let table = span.table, !spanKeys.isEmpty else { continue }
            let rows = try await source.lookUp(
                "SELECT r.tenant_id, r.id, octet_length(\(columns.text)) FROM \(RowKey.join(table))",
                RowKey.parameters(spanKeys)
            )
            for row in rows {
                let key = RowKey(tenant: try row.int(0), id: try row.int(1))
                sizes[key] = try row.int(2)
            }
        }
        return keys.map { MoveComparison.Difference(key: $0, bytes: sizes[$0]) }
    }
}
