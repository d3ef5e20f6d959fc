import Foundation
import GRDB

/// Queries for a task name's past behaviour, against which the monitor judges its present. They read sums that outlast
/// the tasks themselves.
extension History {
    /// A minute or an hour in which a task name had events.
    package struct Period: Sendable {
        /// The start, in seconds since 1970.
        package var time: Double
        /// The length in seconds.
        package var length: Double
        package var arrived: Int
        package var started: Int
        package var attempts: AttemptCounts
    }

    private static let maxMinutePeriods = 180
    private static let maxHourPeriods = 400

    /// Returns the most recent minutes in which the name had events, preceded by such hours. The oldest comes first.
    package func periods(ofName name: String, now: Double) async throws -> [Period] {
        try await database.read { db in
            let sql = """
                SELECT time, step, max(sent, received), started, succeeded, failed, retried FROM series
                WHERE step = ? AND kind = 1 AND key = ? AND time < ? ORDER BY time DESC LIMIT ?
                """
            func read(_ step: Int, before: Double, limit: Int) throws -> [Period] {
                let rows = try Row.fetchAll(db.cachedStatement(sql: sql), arguments: [step, name, before, limit])
                return rows.reversed().map { row in
                    let attempts = AttemptCounts(succeeded: row[4], failed: row[5], retried: row[6])
                    return Period(time: row[0], length: row[1], arrived: row[2], started: row[3], attempts: attempts)
                }
            }

            let minutes = try read(60, before: .infinity, limit: Self.maxMinutePeriods)
            let start = minutes.count < Self.maxMinutePeriods ? now - SeriesSteps.minutes.kept : minutes[0].time
            // Minutes take over from hours at the first whole hour for which all minutes were read.
            let split = (start / 3600).rounded(.up) * 3600
            let hours = try read(3600, before: split, limit: Self.maxHourPeriods)
            return hours + minutes.filter { $0.time >= split }
        }
    }

    /// Returns two summaries of a name's run times: first of the runs since `since`, then of its other runs in the last
    /// eight days.
    ///
    /// - Parameter version: Only the runs on this version of the app count as recent.
    package func runtimes(
        ofName name: String,
        version: String?,
        since: Double,
        now: Double
    ) async throws -> [(runs: Int, times: Percentiles?)] {
        try await database.read { db in
            let sql =
                "SELECT runtime FROM series WHERE step = ? AND kind = ? AND key = ? AND time > ? AND runtime NOTNULL"
            func read(_ step: Int, _ kind: SeriesBatch.Kind, _ key: String, _ from: Double) throws -> LogHistogram {
                try Data.fetchAll(db, sql: sql, arguments: [step, kind.rawValue, key, from - Double(step)])
                    .reduce(into: LogHistogram()) { $0.add(LogHistogram($1)) }
            }
            let recent =
                try version.map { try read(3600, .version, "\(name)\n\($0)", since) } ?? read(10, .name, name, since)
            let earlier = try read(3600, .name, name, now - 8 * 86_400).subtracting(recent)
            return [recent, earlier].map { ($0.total, $0.percentiles) }
        }
    }

    /// The task names that have had events since a time.
    package func countedNames(since: Double) async throws -> [String] {
        try await database.read { try Self.names(since: since, $0) }
    }
}
