import ChardMonitorModel
import Foundation
import GRDB

/// What the runs of one task name did in a time range.
package struct TaskNameTotals: Sendable {
    package var name: String
    /// The sums for the whole range, including `work`. In a ranking, the bucket has no waiting times.
    package var bucket: SeriesBucket

    package var attempts: AttemptCounts {
        AttemptCounts(succeeded: bucket.succeeded, failed: bucket.failed, retried: bucket.retried)
    }

    /// The runs that ended only in a rejection, usually a requeue. A rejection that follows a failure is left out.
    package var rejectedRuns: Int { max(0, min(bucket.rejected, bucket.started - attempts.total)) }

    package var runs: Int { attempts.total + rejectedRuns }
}

/// The attempts of one task name on one worker with one app version.
package struct WorkerAttempts: Sendable, Hashable, Comparable {
    /// The worker's name. It is nil for the entry that sums the workers beyond `OutcomeBatch.maxWorkers`.
    package var worker: String?
    package var version: String?
    package var attempts: AttemptCounts

    package init(worker: String?, version: String?, attempts: AttemptCounts) {
        self.worker = worker
        self.version = version
        self.attempts = attempts
    }

    /// The most errors first, then by name.
    package static func < (lhs: Self, rhs: Self) -> Bool {
        let lhsErrors = lhs.attempts.errors
        let rhsErrors = rhs.attempts.errors
        return (rhsErrors, lhs.worker ?? "", lhs.version ?? "") < (lhsErrors, rhs.worker ?? "", rhs.version ?? "")
    }
}

/// These queries read only rows that were summed while writing, so the number of tasks does not affect them.
extension History {
    /// A ranking has at most this many names.
    package static let maxRankedNames = 2000

    /// The names that had events in the range, in no order. Cached for a few seconds.
    package func taskNameTotals(of range: TimeRange, now: Double) async throws -> [TaskNameTotals] {
        try await rankings[range]?.recent(age: .seconds(2), atMost: .seconds(10)) { [self] in
            try await database.read { db in
                let from = range.start(now: now)
                return try Self.names(since: from, db).map { try Self.totals($0, from: from, withWaits: false, db) }
                    .filter { !$0.bucket.isEmpty }
            }
        } ?? []
    }

    /// The totals of one name, including its waiting times.
    ///
    /// - Parameter from: A whole minute, in seconds since 1970.
    package func totals(ofName name: String, from: Double) async throws -> TaskNameTotals {
        try await database.read { try Self.totals(name, from: from, withWaits: true, $0) }
    }

    /// Whether the history has a task or counts of this name.
    package func knows(name: String) async throws -> Bool {
        try await database.read { db in
            try Bool.fetchOne(
                db,
                sql: """
                    SELECT EXISTS (SELECT 1 FROM series WHERE step = 3600 AND kind = 1 AND key = ?1)
                      OR EXISTS (SELECT 1 FROM tasks INDEXED BY tasks_name WHERE name = ?1)
                    """,
                arguments: [name]
            ) ?? false
        }
    }

    /// How the attempts of one name ended, for each worker and app version.
    ///
    /// - Parameter from: The start of a `TimeRange`.
    package func attemptsByWorker(ofName name: String, from: Double) async throws -> [WorkerAttempts] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT nullif(worker, ''), nullif(version, ''), sum(succeeded), sum(failed), sum(retried)
                    FROM \(SeriesSteps.join("outcomes", from: from, steps: OutcomeBatch.steps)) AND name = ?
                    GROUP BY worker, version
                    """,
                arguments: [name]
            ).map { row in
                let attempts = AttemptCounts(succeeded: row[2], failed: row[3], retried: row[4])
                return WorkerAttempts(worker: row[0], version: row[1], attempts: attempts)
            }
        }
    }

    /// The tasks of this name that have run longest, and how many are running.
    package func runningTasks(ofName name: String, limit: Int) async throws -> (tasks: [TaskRecord], count: Int) {
        try await database.read { db in
            let ids = try String.fetchAll(
                db,
                sql: """
                    SELECT id FROM (
                      SELECT id, name, orphaned, started FROM tasks INDEXED BY tasks_state_started
                      WHERE state = 'STARTED' ORDER BY started DESC LIMIT ?
                    ) WHERE name = ? AND NOT orphaned ORDER BY started
                    """,
                arguments: [OpenTasks.most, name]
            )
            return (try ids.prefix(limit).compactMap { try EventBatch.row($0, db)?.record }, ids.count)
        }
    }

    /// The task names with events since a time. The query steps from one name to the next in the index, because
    /// `DISTINCT` would read all their rows.
    static func names(since from: Double, _ db: Database) throws -> [String] {
        try String.fetchAll(
            db,
            sql: """
                WITH RECURSIVE names(name) AS (
                  SELECT min(key) FROM series WHERE step = 3600 AND kind = 1
                  UNION ALL
                  SELECT (SELECT min(key) FROM series WHERE step = 3600 AND kind = 1 AND key > name)
                  FROM names WHERE name IS NOT NULL
                )
                SELECT name FROM names
                WHERE EXISTS (SELECT 1 FROM series WHERE step = 3600 AND kind = 1 AND key = name AND time >= ?) LIMIT ?
                """,
            arguments: [SeriesSteps.hours.beginning(of: from), maxRankedNames]
        )
    }

    private static func totals(_ name: String, from: Double, withWaits: Bool, _ db: Database) throws -> TaskNameTotals {
        let skipped = withWaits ? [] : ["waiting", "queue_time"]
        let columns = SeriesBatch.columns + SeriesMeasures.columns.map { skipped.contains($0) ? "NULL" : $0 }
        let sql = """
            SELECT \(columns.joined(separator: ", ")) FROM series
            WHERE step = ? AND kind = 1 AND key = ? AND time >= ? AND time < ?
            """

        var counts = [Int](repeating: 0, count: SeriesBatch.columns.count)
        var measures = SeriesMeasures()
        for span in SeriesSteps.spans(from: from, steps: [.minutes, .hours]) {
            let rows = try Row.fetchCursor(
                db.cachedStatement(sql: sql),
                arguments: [span.step, name, span.from, span.to]
            )
            while let row = try rows.next() {
                for index in counts.indices { counts[index] += row[index] as Int }
                measures.add(row, at: counts.count)
            }
        }

        var bucket = SeriesBucket(time: from)
        for (path, count) in zip(SeriesBucket.paths, counts) { bucket[keyPath: path] = count }
        bucket.set(measures)
        bucket.work = measures.runtime.isEmpty ? nil : measures.runtime.sum
        return TaskNameTotals(name: name, bucket: bucket)
    }
}

extension TimeRange {
    /// The whole minute at which its totals begin, in seconds since 1970.
    package func start(now: Double) -> Double { (bounds(now: now).from / 60).rounded(.down) * 60 }
}

extension SeriesSteps {
    /// Covers the time since `from` with the fewest rows: each step only until the next coarser one begins.
    ///
    /// - Parameter steps: The finest first.
    static func spans(from: Double, steps: [SeriesSteps]) -> [(step: Int, from: Int, to: Int)] {
        var start = steps[0].beginning(of: from)
        return steps.indices.map { index in
            var end = Int.max
            if let coarser = steps.dropFirst(index + 1).first {
                end = coarser.beginning(of: Double(start + coarser.seconds - 1))
            }
            defer { start = end }
            return (steps[index].seconds, start, end)
        }
    }

    /// SQL for the `FROM` clause that selects the rows of `spans(from:steps:)`. It ends in a condition, so `AND …` can
    /// follow.
    static func join(_ table: String, from: Double, steps: [SeriesSteps]) -> String {
        let values = spans(from: from, steps: steps).map { "(\($0.step), \($0.from), \($0.to))" }
        return "(VALUES \(values.joined(separator: ", "))) CROSS JOIN \(table) "
            + "ON step = column1 AND time >= column2 AND time < column3"
    }
}
