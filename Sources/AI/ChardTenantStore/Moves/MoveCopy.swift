import ChardPostgres
import ChardSharding

/// Makes rows on the target equal to those on the source. Every step can be repeated.
struct MoveCopy: Sendable {
    /// A batch has at most this size, or one row.
    static var batchBytes: Int { 2_000_000 }
    /// The target's sequence will never reach an explicit ID above this, and must not jump there.
    private static var idLimit: Int { 1 << 48 }

    let part: MovePart
    let token: Int
    let columns: MoveColumns

    var source: MoveServer { part.source }
    var target: MoveServer { part.target }
    var range: TenantRange { part.range }

    /// Copies these rows, and deletes those of them that the source no longer has.
    ///
    /// - Parameter rows: In the order of their keys.
    func copy(_ rows: [MoveComparison.Difference]) async throws {
        guard let first = rows.first, let last = rows.last else { return }
        let tenants = TenantRange(clamping: first.key.tenant, last.key.tenant)
        let origins = try await source.spans(of: tenants)
        var destinations = try await target.partitions(of: tenants)
        var rest = rows[...]
        while let tenant = rest.first?.key.tenant {
            let origin = origins.span(of: tenant)
            guard let destination = destinations.first(where: { $0.first <= tenant && tenant <= $0.last }) else {
                destinations.append(try await makePartition(of: tenant))
                continue
            }
            let batch = Self.batch(of: rest, through: min(origin.range.last, destination.last))
            try await replace(batch, from: origin.table, in: destination.name)
            rest = rest.dropFirst(batch.count)
        }
    }

    /// The highest ID that was copied, below `idLimit`.
    func highestID() async throws -> Int {
        try await target.pool.query("SELECT watermark FROM chard.moves WHERE id = $1", [.text(part.record.id)])[0].int(0)
    }

    /// Runs `body` in a transaction on the target, unless another mover has taken over.
    ///
    /// - Parameter body: Returns the change in the number of rows.
    func write(highestID: Int = 0, _ body: (PostgresConnection) async throws -> Int) async throws {
        try await target.transaction { connection in
            let sql = """
                UPDATE chard.moves SET watermark = greatest(watermark, $3), row_count = row_count + $4, updated_at = now()
                WHERE id = $1 AND epoch = $2
                """
            let move: [PostgresValue] = [.text(part.record.id), .int(token), .int(highestID)]
            let locked = try await connection.pipeline([MoveServer.byKey, PostgresStatement(sql, move + [0])])
            guard locked[1].affected == 1 else { throw part.takenOver }
            _ = try await connection.query(sql, move + [.int(try await body(connection))])
        }
    }

    private static func batch(of rows: ArraySlice<MoveComparison.Difference>, through tenant: Int) -> [RowKey] {
        var keys: [RowKey] = []
        var bytes = 0
        for row in rows {
            bytes += row.bytes ?? 0
            guard keys.isEmpty || (row.key.tenant <= tenant && bytes <= batchBytes) else { break }
            keys.append(row.key)
        }
        return keys
    }

    /// Commits only if the target returns the same values as the source did.
    private func replace(_ keys: [RowKey], from origin: String?, in table: String) async throws {
        let parameters = RowKey.parameters(keys)
        var batch: PostgresRow?
        if let origin {
            batch = try await source.lookUp(
                """
                SELECT string_agg(\(columns.line), '') AS lines, \(columns.totalHash) AS hash FROM \(RowKey.join(origin))
                """,
                parameters
            )[0]
        }
        do {
            try await write(highestID: keys.map(\.id).filter { $0 < Self.idLimit }.max() ?? 0) { connection in
                let deleted = try await connection.query(
                    """
                    DELETE FROM \(table) r USING unnest($1::int[], $2::bigint[]) AS k (tenant_id, id)
                    WHERE r.tenant_id = k.tenant_id AND r.id = k.id
                    """,
                    parameters
                ).affected
                var added = 0
                if let lines = try batch?.nullableBytes("lines") {
                    added = try await connection.copyIn(columns.copyStatement(into: table), [lines])
                }
                let stored = try await connection.query(
                    "SELECT \(columns.totalHash) AS hash FROM \(RowKey.join(table))",
                    parameters
                )
                guard try stored[0].nullableText("hash") == batch?.nullableText("hash") else {
                    throw TenantError.moveFailed(
                        range,
                        reason: "server \(target.name) stored other values than it was sent, in the batch that starts "
                            + "at \(keys[0]); disable any trigger there that changes new rows of agent_data"
                    )
                }
                return added - deleted
            }
        } catch let error as PostgresError where error.sqlState != nil && !error.isRetriable {
            throw TenantError.moveFailed(
                range,
                reason: "server \(target.name) rejected a row (\(error)); correct the row on \(source.name), or "
                    + "the table on \(target.name)"
            )
        }
    }

    private func makePartition(of tenant: Int) async throws -> MoveServer.Partition {
        do {
            return try await target.partition(of: tenant, width: part.width)
        } catch let error as PostgresError where error.sqlState != nil && !error.isRetriable {
            throw TenantError.moveFailed(
                range,
                reason: "server \(target.name) cannot create a partition for tenant \(tenant) (\(error)); remove the "
                    + "cause, or create the partition yourself"
            )
        }
    }
}
