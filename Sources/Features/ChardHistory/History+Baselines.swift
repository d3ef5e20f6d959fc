import Foundation
import GRDB

/// What a task name has done before, to judge its present. These sums outlast the tasks themselves.
extension History {
    /// A minute or an hour in which a task name had events.
    package struct Period: Sendable {
        /// Seconds since 1970, and seconds.
        package var time, length: Double
        package var arrived, started: Int
        package var attempts: AttemptCounts
    }

    /// The name's last 180 minutes with events, after its last 400 such hours. The oldest first.
    package func periods(ofName name: String, now: Double) async throws -> [Period] {
        try await database.read { db in
            let sql = """
                SELECT time, step, max(sent, received), started, succeeded, failed, retried FROM series
                WHERE step = ? AND kind = 1 AND key = ? AND time < ? ORDER BY time DESC LIMIT ?
                """
            func read(_ step: Int, before: Double, limit: Int) throws -> [Period] {
                try Row.fetchAll(db.cachedStatement(sql: sql), arguments: [step, name, before, limit]).reversed().map {
                    let attempts = AttemptCounts(succeeded: $0[4], failed: $0[5], retried: $0[6])
                    return Period(time: $0[0], length: $0[1], arrived: $0[2], started: $0[3], attempts: attempts)
                }
            }
            let minutes = try read(60, before: .infinity, limit: 180)
            // The first whole hour for which all minutes were read.
            let start = minutes.count < 180 ? now - SeriesSteps.minutes.kept : minutes[0].time
            let split = (start / 3600).rounded(.up) * 3600
            return try read(3600, before: split, limit: 400) + minutes.filter { $0.time >= split }
        }
    }

    /// The run times of a name since some time, and those of its other runs in the last eight days.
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

    package func countedNames(since: Double) async throws -> [String] {
        try await database.read { try Self.names(since: since, $0) }
    }
}
