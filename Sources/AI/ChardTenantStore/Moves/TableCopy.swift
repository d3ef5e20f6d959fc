import ChardIO
import ChardPostgres
import ChardSharding

/// Makes rows of one table on the target equal to those on the source. Every step can be repeated.
struct TableCopy: Sendable {
    private struct Fingerprint {
        let hash: String
        let bytes: Int
    }

    /// Fingerprints by the bytes of their rows' keys, because `String` treats different encodings of a letter as equal.
    private typealias Fingerprints = [[UInt8]: Fingerprint]

    /// The errors of a row whose unique value another row still has.
    private static let conflictStates: [String?] = [SQLState.uniqueViolation, SQLState.exclusionViolation]

    static let pageSize = 2_000

    let copy: MoveCopy
    let table: MoveTable
    /// The statements that turn off the target's triggers and foreign keys. See `MoveServer.triggerBypass`.
    let bypass: [PostgresStatement]

    /// Compares the rows with these keys by their SHA-256, and copies or deletes those that differ.
    ///
    /// - Returns: The violated constraint for which rows were put back into the log of changes, if any.
    func reconcile(_ keys: [String]) async throws -> PostgresError? {
        let (source, target) = try await fingerprints(of: keys)
        var lastConflict: PostgresError?
        for batch in Self.batchesOfDifferingKeys(source: source, target: target) {
            if let conflict = try await replaceOrDefer(MoveTable.parameter(batch)) {
                lastConflict = conflict
            }
        }
        return lastConflict
    }

    /// Groups the keys of the rows that differ into batches of about `MoveCopy.batchBytes`.
    private static func batchesOfDifferingKeys(source: Fingerprints, target: Fingerprints) -> [[String]] {
        var batches: [[String]] = []
        var batchBytes = 0
        for key in Set(source.keys).union(target.keys) where source[key]?.hash != target[key]?.hash {
            let rowBytes = source[key]?.bytes ?? 0
            if batches.isEmpty || batchBytes + rowBytes > MoveCopy.batchBytes {
                batches.append([])
                batchBytes = 0
            }
            batches[batches.count - 1].append(String(decoding: key, as: UTF8.self))
            batchBytes += rowBytes
        }
        return batches
    }

    private func fingerprints(of keys: [String]) async throws -> (source: Fingerprints, target: Fingerprints) {
        try await concurrently(
            { try await fingerprints(of: keys, on: copy.source) },
            { try await fingerprints(of: keys, on: copy.target) }
        )
    }

    private func fingerprints(of keys: [String], on server: MoveServer) async throws -> Fingerprints {
        let rows = try await server.scan(
            """
            SELECT key, encode(sha256(convert_to(text, 'UTF8')), 'hex'), octet_length(text) FROM (
                SELECT \(table.keyText) AS key, \(table.columns.text) AS text FROM \(table.rows) OFFSET 0
            ) page
            """,
            [MoveTable.parameter(keys)]
        )
        let pairs = try rows.map { (try $0.bytes(0), Fingerprint(hash: try $0.text(1), bytes: try $0.int(2))) }
        return Dictionary(pairs) { first, _ in first }
    }

    /// Replaces a batch of rows on the target, or defers it if it violates a unique constraint there.
    ///
    /// A unique value may still belong to an outdated row on the target, which is then in the log of changes. The batch
    /// is appended to the log, and its rows are deleted from the target meanwhile. That way, two rows that have swapped
    /// their values are copied too.
    ///
    /// - Returns: The violation if the batch was deferred.
    private func replaceOrDefer(_ keys: PostgresValue) async throws -> PostgresError? {
        let sql = "SELECT string_agg(\(table.columns.line), ''), \(table.columns.unorderedHash) FROM \(table.rows)"
        let batch = try await copy.source.scan(sql, [keys])[0]
        do {
            try await replace(keys, with: batch.nullableBytes(0), hash: batch.nullableText(1))
            return nil
        } catch let error as PostgresError where Self.conflictStates.contains(error.sqlState) {
            _ = try await copy.source.lookUp(
                """
                INSERT INTO chard.row_changes (table_name, tenant_id, key)
                SELECT $2, (key ->> 'tenant_id')::int, key FROM jsonb_array_elements($1) AS key
                """,
                [keys, .text(table.name)]
            )
            try await replace(keys, with: nil, hash: nil)
            return error
        } catch let error as PostgresError where error.sqlState != nil && !error.isRetriable {
            throw rejection(error)
        }
    }

    /// The error for a row that the target does not accept.
    func rejection(_ error: PostgresError) -> TenantError {
        .moveFailed(
            copy.range,
            reason: "server \(copy.target.name) rejected a row of \(table.name) (\(error)); make the table the same "
                + "on both servers"
        )
    }

    /// Deletes the rows with these keys on the target, and inserts `lines` of CSV. It commits only if the stored values
    /// have the source's hash.
    private func replace(_ keys: PostgresValue, with lines: [UInt8]?, hash: String?) async throws {
        try await copy.write { connection in
            let statements = bypass + [MoveServer.inKeyOrder, PostgresStatement(table.deletion, [keys])]
            let deleted = try await connection.pipeline(statements)
            var rowCountChange = -(deleted.last?.affected ?? 0)
            if let lines {
                rowCountChange += try await connection.copyIn(table.columns.copyStatement(into: table.name), [lines])
            }

            let stored = try await connection.query("SELECT \(table.columns.unorderedHash) FROM \(table.rows)", [keys])
            guard try stored[0].nullableText(0) == hash else {
                throw TenantError.moveFailed(
                    copy.range,
                    reason: "server \(copy.target.name) stored other values in \(table.name) than it was sent; disable "
                        + "any trigger there that is enabled with ALWAYS or REPLICA"
                )
            }
            try await checkReferences(of: keys, on: connection)

            // The records of transactions do not count as a tenant's rows.
            return table.name == TenantTable.records ? 0 : rowCountChange
        }
    }

    /// Checks that the target has the rows that these rows refer to in tables without tenants. A move does not copy
    /// those tables, and bypasses foreign keys.
    private func checkReferences(of keys: PostgresValue, on connection: PostgresConnection) async throws {
        for (referencedTable, isMissing) in table.references {
            let sql = "SELECT \(table.keyText) FROM \(table.rows) WHERE \(isMissing) LIMIT 1"
            guard let row = try await connection.query(sql, [keys]).first else { continue }
            throw TenantError.moveFailed(
                copy.range,
                reason: "the row \(try row.text(0)) of \(table.name) refers to a row of \(referencedTable) that server "
                    + "\(copy.target.name) does not have; give \(referencedTable) the same rows on all servers"
            )
        }
    }
}
