import CeleryWorker
import ChardPostgres
import ProcessEngine

extension Reencryption {
    private static let pagesPerQuery = 16

    /// Scans every encrypted column of the process database.
    func scan(_ url: PostgresURL) async throws {
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        let pool = PostgresPool(url, options: PostgresPoolOptions(size: 1), logger: celery.logger)
        do {
            for column in EncryptedColumn.all { try await scan(column, on: pool) }
            await pool.close()
        } catch {
            await pool.close()
            throw error
        }
    }

    /// Scans a column by the table's disk pages, which needs no index and holds no long transaction.
    private func scan(_ column: EncryptedColumn, on pool: PostgresPool) async throws {
        let table = column.table
        let name = column.name
        let sizeQuery = "SELECT coalesce(pg_relation_size(to_regclass($1)), 0) / current_setting('block_size')::bigint"
        let pageCount = try await pool.query(sizeQuery, [.text(table)]).first?.int(0) ?? 0

        // Values of every column type are read and written as bytes.
        let isBinary = column.type == "bytea"
        let storedBytes = isBinary ? name : "convert_to(\(name)::text, 'UTF8')"
        let newValue = isBinary ? "$3" : "convert_from($3, 'UTF8')::\(column.type)"
        let select =
            "SELECT ctid::text, \(storedBytes) FROM \(table) WHERE ctid >= $1::tid AND ctid < $2::tid AND \(name) IS NOT NULL"
        let update = "UPDATE \(table) SET \(name) = \(newValue) WHERE ctid = $1::tid AND \(storedBytes) = $2"

        for firstPage in stride(from: 0, to: pageCount, by: Self.pagesPerQuery) {
            let endPage = firstPage + Self.pagesPerQuery
            for row in try await pool.query(select, [.text("(\(firstPage),0)"), .text("(\(endPage),0)")]) {
                let old = try row.bytes(1)
                guard let new = countAndReencrypt(old, in: "PostgreSQL") else { continue }
                _ = try await pool.query(update, [.text(try row.text(0)), .bytes(old), .bytes(new)])
            }
        }
    }
}
