import ChardMonitorModel
import GRDB

/// Failed tasks with the same name and exception type.
package struct FailureGroup: Sendable, Hashable {
    package var name: String
    /// The type, such as `ValueError`. Empty if no event has reported it.
    package var exception: String
    package var count: Int
    /// Seconds since 1970.
    package var first: Double
    package var last: Double
    /// The newest task.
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
        guard let remembered = causes[span] else { return try await failures(from: now - span.length) }
        return try await remembered.recent(age: .seconds(3), atMost: .seconds(15)) { [self] in
            try await failures(from: now - span.length)
        }
    }

    /// The newest failures for the Overview, cached for a few seconds and refreshed in the background.
    package func newestFailures(of range: TimeRange, most: Int, now: Double) async throws -> [FailureGroup] {
        guard let remembered = newestCauses[range] else {
            return try await failures(from: now - range.length, most: most)
        }
        return try await remembered.recent(age: .seconds(2), atMost: .seconds(6)) { [self] in
            try await failures(from: now - range.length, most: most)
        }
    }

    /// - Parameters:
    ///   - from: The earliest time, in seconds since 1970.
    ///   - most: How many of the newest failures to read.
    package func failures(from: Double, most: Int = maxFailures) async throws -> [FailureGroup] {
        try await database.read { db in
            try Row.fetchAll(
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
        }
    }
}
