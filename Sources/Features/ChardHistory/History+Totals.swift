import ChardMonitorModel
import Foundation
import GRDB

extension History {
    /// How many rows are read at most.
    private static let mostRows = 50_000
    /// From one key to the next by the index: listing them would read all their rows.
    private static let everyKey = """
        SELECT min(key) FROM series WHERE step = ?1 AND kind = ?2
        UNION ALL
        SELECT (SELECT min(key) FROM series WHERE step = ?1 AND kind = ?2 AND key > keys.key)
        FROM keys WHERE key IS NOT NULL
        """

    /// What each name of a task, or each worker, did in a span of time, of those that ran: the most failures first, then the
    /// slowest.
    ///
    /// - Parameters:
    ///   - names: Only of these; nil: all.
    ///   - step: Of the chart beside it, seconds: the same counts are read.
    package func totals(
        of kind: SeriesBatch.Kind = .name,
        only names: [String]? = nil,
        from: Double,
        to: Double,
        step: Double
    ) async throws -> [(name: String, bucket: SeriesBucket)] {
        let source = SeriesSteps.suitable(from: from, step: step, kind: kind, now: Format.now)
        let keys = try names.map { String(decoding: try JSONEncoder().encode($0), as: UTF8.self) }
        let totals = try await database.read { db in
            var arguments: StatementArguments = [source.seconds, kind.rawValue, from, to, Self.mostRows]
            if let keys { arguments += [keys] }
            var totals: [String: (bucket: SeriesBucket, runtime: LogHistogram)] = [:]
            let rows = try Row.fetchCursor(
                db,
                sql: """
                    WITH RECURSIVE keys(key) AS (
                      \(keys == nil ? Self.everyKey : "SELECT value FROM json_each(?6)")
                    )
                    SELECT s.key, succeeded, failed, retried, runtime FROM keys CROSS JOIN series s
                    ON step = ?1 AND kind = ?2 AND s.key = keys.key AND time >= ?3 AND time < ?4 LIMIT ?5
                    """,
                arguments: arguments
            )
            while let row = try rows.next() {
                var total = totals[row[0], default: (SeriesBucket(time: from), LogHistogram())]
                total.bucket.succeeded += row[1] as Int
                total.bucket.failed += row[2] as Int
                total.bucket.retried += row[3] as Int
                if let bytes = row[4] as Data? { total.runtime.add(LogHistogram(bytes)) }
                totals[row[0]] = total
            }
            return totals
        }
        return totals.compactMap { name, total -> (name: String, bucket: SeriesBucket)? in
            var bucket = total.bucket
            guard bucket.succeeded + bucket.failed + bucket.retried > 0 else { return nil }
            bucket.runtime = total.runtime.percentiles
            bucket.work = total.runtime.sum
            return (name, bucket)
        }.sorted { one, other in
            let (a, b) = (one.bucket, other.bucket)
            if a.failed != b.failed { return a.failed > b.failed }
            let (slow, slower) = (a.runtime?.p95 ?? 0, b.runtime?.p95 ?? 0)
            return slow == slower ? one.name < other.name : slow > slower
        }
    }
}
