import ChardMonitorModel
import GRDB

/// How the attempts of each task name ended: by worker in the table `outcomes`, and by exception type in `causes`.
///
/// Neither table holds a task's data. A cause refers to its newest task, whose text is encrypted and deleted as usual.
struct OutcomeBatch {
    /// Finer steps only serve the start of a short range, so they are deleted soon.
    static let steps = [
        SeriesSteps(seconds: 60, kept: 2 * 3600), SeriesSteps(seconds: 300, kept: 25 * 3600),
        SeriesSteps(seconds: 3600, kept: 8 * 86_400),
    ]
    /// In each period, a name has at most this many workers and causes. The rest is counted under an empty key.
    static let (maxWorkers, maxCauses) = (100, 20)
    /// A name's further rows, for the app versions of the workers that are not listed.
    private static let maxOverflowRows = 20
    /// The rows of all names in one period. Beyond this, attempts are counted only in `series`.
    private static let (maxOutcomeRows, maxCauseRows) = (10_000, 1000)

    private struct Period: Hashable {
        var step: Int
        var time: Int
    }

    private struct Place: Hashable {
        var period: Period
        var name: String
    }

    private struct Runner: Hashable {
        var worker: String
        var version: String
    }

    private struct Cause: Hashable {
        var exception: String
        var isRetried: Bool
    }

    private struct Failures {
        var count: Int
        var first: Double
        var last: Double
        var task: String

        mutating func add(_ other: Failures) {
            (count, first) = (count + other.count, min(first, other.first))
            if other.last >= last { (last, task) = (other.last, other.task) }
        }
    }

    private var outcomes: [Place: [Runner: AttemptCounts]] = [:]
    private var causes: [Place: [Cause: Failures]] = [:]
    /// Each worker's app version.
    private var versions: [String: String] = [:]
    var version: History.AppVersion = { _ in nil }

    /// Empty if it is unknown.
    mutating func appVersion(of worker: String) -> String {
        if versions[worker] == nil { versions[worker] = TaskEventReading.cut(version(worker) ?? "", to: 100) }
        return versions[worker] ?? ""
    }

    /// - Parameter time: The event's time, if it is plausible.
    mutating func count(_ event: TaskEventReading, name: String?, at time: Double, isEncrypted: Bool) {
        guard let counts = AttemptCounts(event.subject) else { return }
        let worker = event.hostname ?? ""
        let runner = Runner(worker: worker, version: appVersion(of: worker))
        let exception = counts.succeeded > 0 ? nil : Self.exceptionType(event.text("exception"), isEncrypted)
        for step in Self.steps {
            let place = Place(period: Period(step: step.seconds, time: step.beginning(of: time)), name: name ?? "")
            if name != nil { outcomes[place, default: [:]][runner, default: AttemptCounts()].add(counts) }
            guard let exception else { continue }
            let cause = Cause(exception: exception, isRetried: counts.retried > 0)
            let none = Failures(count: 0, first: time, last: time, task: event.id)
            causes[place, default: [:]][cause, default: none]
                .add(Failures(count: 1, first: time, last: time, task: event.id))
        }
    }

    /// `ValueError` for `ValueError('bad')`. Empty for other text, which may contain a task's data.
    private static func exceptionType(_ text: String?, _ isEncrypted: Bool) -> String {
        guard let text = text.map(RetryCause.unwrapped) else { return "" }
        let type = Traceback.leadingName(of: text)
        let next = text.dropFirst(type.count).first
        return next == "(" || next == nil && (!isEncrypted || text == "None") ? type : ""
    }

    func write(to db: Database) throws {
        try writeOutcomes(db)
        try writeCauses(db)
    }

    private func writeOutcomes(_ db: Database) throws {
        var room = Room(table: "outcomes", maxRows: Self.maxOutcomeRows)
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
        for (place, runners) in outcomes {
            let key: StatementArguments = [place.period.step, place.name, place.period.time]
            var known = try Set(Row.fetchCursor(read, arguments: key).map { Runner(worker: $0[0], version: $0[1]) })
            var rows: [Runner: AttemptCounts] = [:]
            for (var runner, counts) in runners {
                if known.count >= Self.maxWorkers, !known.contains(runner) { runner.worker = "" }
                if !known.contains(runner) {
                    guard known.count < Self.maxWorkers + Self.maxOverflowRows, try room.take(place.period, db)
                    else { continue }
                    known.insert(runner)
                }
                rows[runner, default: AttemptCounts()].add(counts)
            }
            for (runner, counts) in rows {
                try write.execute(
                    arguments: key + [runner.worker, runner.version, counts.succeeded, counts.failed, counts.retried]
                )
            }
        }
    }

    private func writeCauses(_ db: Database) throws {
        var room = Room(table: "causes", maxRows: Self.maxCauseRows)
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
        for (place, causes) in causes {
            let key: StatementArguments = [place.period.step, place.name, place.period.time]
            var known = try Set(Row.fetchCursor(read, arguments: key).map { Cause(exception: $0[0], isRetried: $0[1]) })
            for (var cause, failures) in causes {
                if known.count >= Self.maxCauses, !known.contains(cause) { cause.exception = "" }
                if !known.contains(cause) {
                    guard try room.take(place.period, db) else { continue }
                    known.insert(cause)
                }
                try write.execute(
                    arguments: key + [cause.exception, cause.isRetried, failures.count]
                        + [failures.first, failures.last, failures.task]
                )
            }
        }
    }

    /// Limits the rows of a table in each period.
    private struct Room {
        let table: String
        let maxRows: Int
        var rows: [Period: Int] = [:]

        /// - Returns: Whether a row may be added.
        mutating func take(_ period: Period, _ db: Database) throws -> Bool {
            let sql = "SELECT count(*) FROM \(table) WHERE step = ? AND time = ?"
            let count =
                try rows[period] ?? Int.fetchOne(db.cachedStatement(sql: sql), arguments: [period.step, period.time])
            rows[period] = (count ?? 0) + 1
            return count ?? 0 < maxRows
        }
    }

    /// Deletes whole periods, about `limit` rows of each table and step.
    ///
    /// - Returns: How many rows it has deleted.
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

/// Attempts by how they ended.
package struct AttemptCounts: Sendable, Hashable {
    package var succeeded = 0
    /// They failed for good.
    package var failed = 0
    package var retried = 0

    package init(succeeded: Int = 0, failed: Int = 0, retried: Int = 0) {
        self.succeeded = succeeded
        self.failed = failed
        self.retried = retried
    }

    /// Nil for an event that is none of these outcomes.
    fileprivate init?(_ subject: String) {
        switch subject {
        case "succeeded": succeeded = 1
        case "failed": failed = 1
        case "retried": retried = 1
        default: return nil
        }
    }

    package var total: Int { succeeded + failed + retried }
    package var errors: Int { failed + retried }
    /// Nil without attempts.
    package var errorRate: Double? { total > 0 ? Double(errors) / Double(total) : nil }

    package mutating func add(_ other: AttemptCounts) {
        (succeeded, failed, retried) = (succeeded + other.succeeded, failed + other.failed, retried + other.retried)
    }
}
