import CeleryWorker
import ChardPostgres
import ProcessEngine

extension Reencryption {
    private static let pagesAtOnce = 16

    func scan(_ url: PostgresURL) async throws {
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        let pool = PostgresPool(url, options: PostgresPoolOptions(size: 1), logger: celery.logger)
        do {
            for column in EncryptedColumn.all { try await scan(column, pool) }
            await pool.close()
        } catch {
            await pool.close()
            throw error
        }
    }

    /// Goes through the table by its pages, which needs no index and holds no long transaction.
    private func scan(_ column: EncryptedColumn, _ pool: PostgresPool) async throws {
        let table = column.table
        let name = column.name
        let size = "SELECT coalesce(pg_relation_size(to_regclass($1)), 0) / current_setting('block_size')::bigint"
        let pages = try await pool.query(size, [.text(table)]).first?.int(0) ?? 0
        let bytes = column.type == "bytea" ? name : "convert_to(\(name)::text, 'UTF8')"
        let value = column.type == "bytea" ? "$3" : "convert_from($3, 'UTF8')::\(column.type)"
        let select =
            "SELECT ctid::text, \(bytes) FROM \(table) WHERE ctid >= $1::tid AND ctid < $2::tid AND \(name) IS NOT NULL"
        let update = "UPDATE \(table) SET \(name) = \(value) WHERE ctid = $1::tid AND \(bytes) = $2"
        for page in stride(from: 0, to: pages, by: Self.pagesAtOnce) {
            for row in try await pool.query(select, [.text("(\(page),0)"), .text("(\(page + Self.pagesAtOnce),0)")]) {
                let old = try row.bytes(1)
                guard let new = replacement(for: old, in: "PostgreSQL") else { continue }
                _ = try await pool.query(update, [.text(try row.text(0)), .bytes(old), .bytes(new)])
            }
        }
    }
}
