import ChardPostgres
import ChardSharding

/// Makes rows of one table on the target equal to those on the source. Every step can be repeated.
struct TableCopy: Sendable {
    private struct Fingerprint {
        let hash: String
        let bytes: Int
    }

    /// By the bytes of their keys, because Swift takes different spellings of a letter as equal.
    private typealias Fingerprints = [[UInt8]: Fingerprint]

    static let pageSize = 2_000

    let copy: MoveCopy
    let table: MoveTable
    /// The target's `triggerBypass`.
    let bypass: [PostgresStatement]

    /// Compares the rows with these keys by their SHA-256, and copies or deletes those that differ.
    ///
    /// - Returns: An error for rows that were put back into the log of changes.
    func reconcile(_ keys: [String]) async throws -> PostgresError? {
        let (there, here) = try await fingerprints(of: keys)
        var batches: [[String]] = []
        var bytes = 0
        for key in Set(there.keys).union(here.keys) where there[key]?.hash != here[key]?.hash {
            let size = there[key]?.bytes ?? 0
            if batches.isEmpty || bytes + size > MoveCopy.batchBytes {
                batches.append([])
                bytes = 0
            }
            batches[batches.count - 1].append(String(decoding: key, as: UTF8.self))
            bytes += size
        }
        var conflict: PostgresError?
        for batch in batches { conflict = try await replaceOrDefer(MoveTable.parameter(batch)) ?? conflict }
        return conflict
    }

    private func fingerprints(of keys: [String]) async throws -> (source: Fingerprints, target: Fingerprints) {
        async let source = fingerprints(of: keys, on: copy.source)
        let target = try await fingerprints(of: keys, on: copy.target)
        return (try await source, target)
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

    /// A unique value may still belong to an outdated row on the target, which is then in the log of changes. The rows
    /// follow it there, and give up their own values meanwhile, so two rows that swapped values get through as well.
    private func replaceOrDefer(_ keys: PostgresValue) async throws -> PostgresError? {
        let sql = "SELECT string_agg(\(table.columns.line), ''), \(table.columns.unorderedHash) FROM \(table.rows)"
        let batch = try await copy.source.scan(sql, [keys])[0]
        do {
            try await replace(keys, with: batch.nullableBytes(0), hash: batch.nullableText(1))
            return nil
        } catch let error as PostgresError where ["23505", "23P01"].contains(error.sqlState) {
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

    func rejection(_ error: PostgresError) -> TenantError {
        .moveFailed(
            copy.range,
            reason: "server \(copy.target.name) rejected a row of \(table.name) (\(error)); make the table the same "
                + "on both servers"
        )
    }

    /// Commits only if the target returns the same values as the source did.
    private func replace(_ keys: PostgresValue, with lines: [UInt8]?, hash: String?) async throws {
        try await copy.write { connection in
            let statements = bypass + [MoveServer.inKeyOrder, PostgresStatement(table.deletion, [keys])]
            let deleted = try await connection.pipeline(statements)
            var change = -(deleted.last?.affected ?? 0)
            if let lines {
                change += try await connection.copyIn(table.columns.copyStatement(into: table.name), [lines])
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
            return table.name == TenantTable.records ? 0 : change
        }
    }

    /// Tables without tenants are not copied, and foreign keys are bypassed.
    private func checkReferences(of keys: PostgresValue, on connection: PostgresConnection) async throws {
        for (other, isMissing) in table.references {
            let sql = "SELECT \(table.keyText) FROM \(table.rows) WHERE \(isMissing) LIMIT 1"
            guard let row = try await connection.query(sql, [keys]).first else { continue }
            throw TenantError.moveFailed(
                copy.range,
                reason: "the row \(try row.text(0)) of \(table.name) refers to a row of \(other) that server "
                    + "\(copy.target.name) does not have; give \(other) the same rows on all servers"
            )
        }
    }
}
