import ChardPostgres
import ChardSharding

/// Copies `chard.task_writes`, which keeps a redelivered task from writing twice.
extension MoveCopy {
    /// Copies the records of all tenants in the range, one page at a time.
    func copyAllWrites() async throws {
        var last: [PostgresValue] = [.int(range.first - 1), ""]
        while true {
            let page = try await source.lookUp(
                """
                WITH w AS (
                    SELECT * FROM chard.task_writes
                    WHERE (tenant_id, task_id) > ($1, $2) AND tenant_id BETWEEN $3 AND $4
                    ORDER BY tenant_id, task_id LIMIT 5000
                )
                SELECT tenant_id, task_id, (SELECT json_agg(w) FROM w) AS writes FROM w ORDER BY 1 DESC, 2 DESC LIMIT 1
                """,
                last + [.int(range.first), .int(range.last)]
            )
            guard let row = page.first else { return }
            try await store(try row.text("writes"))
            last = [.int(try row.int("tenant_id")), .text(try row.text("task_id"))]
        }
    }

    /// Copies the records with these IDs. The log of changes lists them together with the IDs of rows.
    func copyWrites(withIDs ids: [Int]) async throws {
        let rows = try await source.lookUp(
            """
            WITH w AS MATERIALIZED (SELECT * FROM chard.task_writes WHERE id = ANY ($1::bigint[]))
            SELECT json_agg(w) AS writes FROM w WHERE tenant_id BETWEEN $2 AND $3
            """,
            [ArrayText.of(ids), .int(range.first), .int(range.last)]
        )
        if let writes = try rows[0].nullableText("writes") { try await store(writes) }
    }

    /// Inserts records, given as a JSON array, on the target.
    private func store(_ json: String) async throws {
        try await write { connection in
            _ = try await connection.query(
                """
                INSERT INTO chard.task_writes
                SELECT * FROM json_populate_recordset(null::chard.task_writes, $1::json) ON CONFLICT DO NOTHING
                """,
                [.text(json)]
            )
            return 0
        }
    }
}
