import ChardCrypto
import ChardMonitorModel
import GRDB

/// Failed tasks and retried attempts with the same name and exception type.
package struct FailureGroup: Sendable, Hashable {
    package var name: String
    /// The type, such as `ValueError`. Empty if no event has reported it.
    package var exception: String
    /// Tasks that failed for good.
    package var count: Int
    /// Failed attempts that were retried.
    package var retried = 0
    /// The time of the first failure, in seconds since 1970.
    package var first: Double
    package var last: Double
    /// The ID of the newest task. It is empty if that task has been deleted.
    package var exampleID: String
    package var exampleText: String
}

extension History {
    /// Only this many of the newest failures are read, which takes tens of milliseconds.
    package static let maxFailures = 20_000
    private static let maxGroups = 200

    /// The type of an exception, from its repr in an event: `ValueError('bad')`.
    static let exceptionKind =
        "coalesce(substr(x.exception, 1, coalesce(nullif(instr(x.exception, '('), 0) - 1, 100)), '')"

    /// The failures in a time range, cached for a few seconds.
    package func failures(of span: TimeRange, now: Double) async throws -> [FailureGroup] {
        guard let cache = causes[span] else { return try await failures(from: now - span.length) }
        return try await cache.recent(age: .seconds(3), atMost: .seconds(15)) { [self] in
            try await failures(from: now - span.length)
        }
    }

    /// The newest failures for the Overview, cached for a few seconds and refreshed in the background.
    package func newestFailures(of range: TimeRange, most: Int, now: Double) async throws -> [FailureGroup] {
        guard let cache = newestCauses[range] else {
            return try await failures(from: now - range.length, most: most)
        }
        return try await cache.recent(age: .seconds(2), atMost: .seconds(6)) { [self] in
            try await failures(from: now - range.length, most: most)
        }
    }

    /// Groups the failures since a time, without a cache.
    ///
    /// - Parameters:
    ///   - from: The earliest time, in seconds since 1970.
    ///   - most: How many of the newest failures to read.
    package func failures(from: Double, most: Int = maxFailures) async throws -> [FailureGroup] {
        try await database.read { db in
            let failed = try Row.fetchAll(
                db,
                sql: """
                    WITH failed AS (
                      SELECT t.number, t.name, t.timestamp, \(Self.exceptionKind) AS kind
                      FROM tasks t INDEXED BY tasks_state_timestamp LEFT JOIN texts x ON x.number = t.number
                      WHERE t.state = 'FAILURE' AND t.timestamp >= ? ORDER BY t.timestamp DESC LIMIT ?
                    ), groups AS (
                      SELECT name, kind, count(*) AS count, min(timestamp) AS first, max(timestamp) AS last,
                        max(number) AS newest
                      FROM failed GROUP BY name, kind ORDER BY count DESC, last DESC LIMIT ?
                    )
                    SELECT g.name, g.kind, g.count, g.first, g.last, t.id, coalesce(x.exception, '')
                    FROM groups g JOIN tasks t ON t.number = g.newest LEFT JOIN texts x ON x.number = g.newest
                    ORDER BY g.count DESC, g.last DESC
                    """,
                arguments: [from, most, Self.maxGroups]
            ).map { row in
                FailureGroup(
                    name: row[0],
                    exception: row[1],
                    count: row[2],
                    first: row[3],
                    last: row[4],
                    exampleID: row[5],
                    exampleText: EncryptedException.revealed(row[6])
                )
            }
            return try Self.merged(failed + Self.countedCauses(from: from, where: "is_retried", [], db))
        }
    }

    /// The failures of one name. They are counted as they happen, so they include tasks that have been deleted since.
    package func failures(ofName name: String, from: Double) async throws -> [FailureGroup] {
        try await database.read { try Self.merged(Self.countedCauses(from: from, where: "name = ?", [name], $0)) }
    }

    /// One group for each name and exception, the most frequent first. The first example of each is kept.
    private static func merged(_ groups: [FailureGroup]) -> [FailureGroup] {
        let merged = Dictionary(groups.map { ([$0.name, $0.exception], $0) }) { first, duplicate in
            var group = first
            group.count += duplicate.count
            group.retried += duplicate.retried
            group.first = min(group.first, duplicate.first)
            group.last = max(group.last, duplicate.last)
            return group
        }
        return merged.values.sorted { ($0.count + $0.retried, $0.last) > ($1.count + $1.retried, $1.last) }
    }

    /// Reads groups from the table `causes`, with final failures before retried attempts.
    private static func countedCauses(
        from: Double,
        where condition: String,
        _ arguments: StatementArguments,
        _ db: Database
    ) throws -> [FailureGroup] {
        // Minutes are kept only for short ranges.
        let steps = OutcomeBatch.steps.filter { $0.seconds == 3600 || Format.now - from < $0.kept }
        // A plain column comes from the row of a query's only max(), so the other extreme needs a query of its own.
        let rows = try Row.fetchAll(
            db,
            sql: """
                WITH found AS MATERIALIZED (
                  SELECT name, exception, is_retried, count, first, last, task
                  FROM \(SeriesSteps.join("causes", from: from, steps: steps)) AND \(condition) AND last >= ?
                ), groups AS (
                  SELECT name, exception, is_retried, sum(count) AS total, max(last) AS last, task FROM found
                  GROUP BY 1, 2, 3 ORDER BY total DESC LIMIT ?
                ), starts AS (
                  SELECT name, exception, is_retried, min(first) AS first FROM found GROUP BY 1, 2, 3
                )
                SELECT g.name, g.exception, is_retried, total, first, last, t.id, CASE WHEN is_retried
                  THEN (SELECT text FROM moments WHERE task = t.number AND type = 'task-retried' AND time = last)
                  ELSE (SELECT exception FROM texts WHERE number = t.number AND t.state = 'FAILURE') END
                FROM groups g JOIN starts USING (name, exception, is_retried) LEFT JOIN tasks t ON t.id = g.task
                ORDER BY is_retried
                """,
            arguments: arguments + [from, maxGroups]
        )
        return rows.map { row in
            let isRetried: Bool = row[2]
            let total: Int = row[3]
            let text: String? = row[7]
            return FailureGroup(
                name: row[0],
                exception: row[1],
                count: isRetried ? 0 : total,
                retried: isRetried ? total : 0,
                first: row[4],
                last: row[5],
                exampleID: row[6] ?? "",
                exampleText: text.map(isRetried ? Ciphertext.revealed : EncryptedException.revealed) ?? ""
            )
        }
    }
}
