import ChardMonitorModel
import GRDB

/// How the attempts of each task name ended: by worker in the table `outcomes`, and by exception type in `causes`.
///
/// Neither table holds a task's data. A cause refers to its newest task, whose text is encrypted and deleted as usual.
struct OutcomeBatch {
    /// Finer steps only serve the start of a short range, so they are deleted soon.
    static let steps = [
        SeriesSteps(seconds: 60, kept: 2 * 3600),
        SeriesSteps(seconds: 300, kept: 25 * 3600),
        SeriesSteps(seconds: 3600, kept: 8 * 86_400),
    ]
    /// In each period, a name has at most this many workers and causes. The rest is counted under an empty key.
    static let maxWorkers = 100
    static let maxCauses = 20
    /// A name can have this many more rows, for the app versions of the workers beyond `maxWorkers`.
    private static let maxOverflowRows = 20
    /// The rows of all names in one period. Beyond this, attempts are counted only in `series`.
    private static let maxOutcomeRows = 10_000
    private static let maxCauseRows = 1000
    private static let maxVersionLength = 100

    private struct Period: Hashable {
        var step: Int
        var time: Int
    }

    private struct NamePeriod: Hashable {
        var period: Period
        var name: String
    }

    private struct WorkerVersion: Hashable {
        var worker: String
        var version: String
    }

    private struct Cause: Hashable {
        var exception: String
        var isRetried: Bool
    }

    /// The failures with one cause. `task` is the ID of the newest.
    private struct Failures {
        var count: Int
        var first: Double
        var last: Double
        var task: String

        mutating func add(_ other: Failures) {
            count += other.count
            first = min(first, other.first)
            if other.last >= last {
                last = other.last
                task = other.task
            }
        }
    }

    private var outcomes: [NamePeriod: [WorkerVersion: AttemptCounts]] = [:]
    private var causes: [NamePeriod: [Cause: Failures]] = [:]
    /// A cache of the results of `version`, by worker.
    private var versions: [String: String] = [:]
    /// Looks up a worker's app version.
    var version: History.AppVersion = { _ in nil }

    /// The worker's app version, or an empty string if it is unknown.
    mutating func appVersion(of worker: String) -> String {
        if let cached = versions[worker] { return cached }
        let appVersion = TaskEventReading.cut(version(worker) ?? "", to: Self.maxVersionLength)
        versions[worker] = appVersion
        return appVersion
    }

    /// Counts an event that ends an attempt, and ignores all others.
    ///
    /// - Parameter time: The event's time, if it is plausible.
    mutating func count(_ event: TaskEventReading, name: String?, at time: Double, isEncrypted: Bool) {
        guard let counts = AttemptCounts(event.subject) else { return }
        let worker = event.hostname ?? ""
        let origin = WorkerVersion(worker: worker, version: appVersion(of: worker))
        var cause: Cause?
        if counts.succeeded == 0 {
            let exception = Self.exceptionType(in: event.text("exception"), isEncrypted: isEncrypted)
            cause = Cause(exception: exception, isRetried: counts.retried > 0)
        }

        for step in Self.steps {
            let namePeriod = NamePeriod(
                period: Period(step: step.seconds, time: step.beginning(of: time)),
                name: name ?? ""
            )
            if name != nil { outcomes[namePeriod, default: [:]][origin, default: AttemptCounts()].add(counts) }
            guard let cause else { continue }
            let empty = Failures(count: 0, first: time, last: time, task: event.id)
            causes[namePeriod, default: [:]][cause, default: empty]
                .add(Failures(count: 1, first: time, last: time, task: event.id))
        }
    }

    /// `ValueError` for `ValueError('bad')`. Empty for other text, which may contain a task's data.
    private static func exceptionType(in text: String?, isEncrypted: Bool) -> String {
        guard let text = text.map(RetryCause.unwrapped) else { return "" }
        let type = Traceback.leadingName(of: text)
        let next = text.dropFirst(type.count).first
        let isCall = next == "("
        let isBareName = next == nil && (!isEncrypted || text == "None")
        return isCall || isBareName ? type : ""
    }

    func write(to db: Database) throws {
        try writeOutcomes(db)
        try writeCauses(db)
    }

    private func writeOutcomes(_ db: Database) throws {
        var quota = RowQuota(table: "outcomes", maxRows: Self.maxOutcomeRows)
        let read = try db.cachedStatement(
            sql: "SELECT worker, version FROM outcomes WHERE step = ? AND name = ? AND time = ?"
        )
        let write = try db.cachedStatement(
            sql: """
                INSERT INTO outcomes VALUES (?, ?, ?, ?, ?, ?, ?, ?)
                ON CONFLICT (step, name, time, worker, version) DO UPDATE SET
                succeeded = succeeded + excluded.succeeded, failed = failed + excluded.failed,
                retried = retried + excluded.retried
                """
        )

        for (namePeriod, countsByOrigin) in outcomes {
            let key: StatementArguments = [namePeriod.period.step, namePeriod.name, namePeriod.period.time]
            let stored = try Set(
                Row.fetchCursor(read, arguments: key).map { WorkerVersion(worker: $0[0], version: $0[1]) }
            )
            let rows = try Self.limited(countsByOrigin, stored: stored) { try quota.take(namePeriod.period, db) }
            for (origin, counts) in rows {
                try write.execute(
                    arguments: key + [origin.worker, origin.version, counts.succeeded, counts.failed, counts.retried]
                )
            }
        }
    }

    /// Fits the counts of one name and period into its rows. Workers beyond the limit share an empty name, and counts
    /// for which no row is left are dropped.
    ///
    /// - Parameters:
    ///   - stored: The rows that exist already.
    ///   - takeRow: Claims a new row from the table's quota, and returns whether there was one.
    private static func limited(
        _ countsByOrigin: [WorkerVersion: AttemptCounts],
        stored: Set<WorkerVersion>,
        takeRow: () throws -> Bool
    ) rethrows -> [WorkerVersion: AttemptCounts] {
        var existing = stored
        var rows: [WorkerVersion: AttemptCounts] = [:]
        for (var origin, counts) in countsByOrigin {
            if existing.count >= maxWorkers, !existing.contains(origin) { origin.worker = "" }
            if !existing.contains(origin) {
                guard existing.count < maxWorkers + maxOverflowRows, try takeRow() else { continue }
                existing.insert(origin)
            }
            rows[origin, default: AttemptCounts()].add(counts)
        }
        return rows
    }

    private func writeCauses(_ db: Database) throws {
        var quota = RowQuota(table: "causes", maxRows: Self.maxCauseRows)
        let read = try db.cachedStatement(
            sql: "SELECT exception, is_retried FROM causes WHERE step = ? AND name = ? AND time = ?"
        )
        let write = try db.cachedStatement(
            sql: """
                INSERT INTO causes VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)
                ON CONFLICT (step, name, time, exception, is_retried) DO UPDATE SET
                count = count + excluded.count, first = min(first, excluded.first), last = max(last, excluded.last),
                task = CASE WHEN excluded.last >= last THEN excluded.task ELSE task END
                """
        )

        for (namePeriod, causes) in causes {
            let key: StatementArguments = [namePeriod.period.step, namePeriod.name, namePeriod.period.time]
            var stored = try Set(
                Row.fetchCursor(read, arguments: key).map { Cause(exception: $0[0], isRetried: $0[1]) }
            )
            for (var cause, failures) in causes {
                if stored.count >= Self.maxCauses, !stored.contains(cause) { cause.exception = "" }
                if !stored.contains(cause) {
                    guard try quota.take(namePeriod.period, db) else { continue }
                    stored.insert(cause)
                }
                try write.execute(
                    arguments: key + [cause.exception, cause.isRetried, failures.count]
                        + [failures.first, failures.last, failures.task]
                )
            }
        }
    }

    /// Limits the rows of a table in each period.
    private struct RowQuota {
        let table: String
        let maxRows: Int
        var rows: [Period: Int] = [:]

        /// - Returns: Whether a row may be added.
        mutating func take(_ period: Period, _ db: Database) throws -> Bool {
            let count = try rows[period] ?? storedRows(in: period, db)
            rows[period] = count + 1
            return count < maxRows
        }

        private func storedRows(in period: Period, _ db: Database) throws -> Int {
            let statement = try db.cachedStatement(sql: "SELECT count(*) FROM \(table) WHERE step = ? AND time = ?")
            return try Int.fetchOne(statement, arguments: [period.step, period.time]) ?? 0
        }
    }

    /// Deletes whole periods, about `limit` rows of each table and step.
    ///
    /// - Returns: The number of deleted rows.
    static func prune(_ db: Database, now: Double, limit: Int) throws -> Int {
        var deleted = 0
        for table in ["outcomes", "causes"] {
            for step in steps {
                try db.cachedStatement(
                    sql: """
                        DELETE FROM \(table) WHERE step = ?1 AND time IN
                        (SELECT time FROM \(table) WHERE step = ?1 AND time < ?2 LIMIT ?3)
                        """
                ).execute(arguments: [step.seconds, Int(now - step.kept), limit])
                deleted += db.changesCount
            }
        }
        return deleted
    }
}
