import CeleryProtocol
import ChardMonitorModel
import GRDB
import OrderedCollections

/// Queries and corrections for tasks that have no final event.
extension History {
    /// The seconds that a final event may take to arrive.
    package static let grace = 5.0

    /// The position from which `sweep` continues.
    package struct SweepCursor: Sendable {
        var arrived: Double
        package var number: Int64

        /// A cursor that starts with the newest task that arrived before `time`.
        package static func before(_ time: Double) -> Self { Self(arrived: time, number: 0) }
    }

    /// The tasks in a state, the newest first. `next` is nil at the end.
    package func sweep(
        _ state: String,
        after cursor: SweepCursor?,
        limit: Int
    ) async throws -> (tasks: [TaskRecord], next: SweepCursor?) {
        try await database.read { db in
            let rows = try Row.fetchAll(
                db,
                sql: """
                    SELECT id, arrived, number FROM tasks INDEXED BY tasks_state_arrived
                    WHERE state = ? AND (arrived, number) < (?, ?) ORDER BY arrived DESC, number DESC LIMIT ?
                    """,
                arguments: [state, cursor?.arrived ?? 1e300, cursor?.number ?? 0, limit]
            )
            let next = rows.count < limit ? nil : rows.last.map { SweepCursor(arrived: $0[1], number: $0[2]) }
            return (try rows.compactMap { try EventBatch.row($0[0], db)?.record }, next)
        }
    }

    /// By worker: how many tasks are running, and for how many seconds of the last hour they have run in all.
    package func runningWork(now: Double) async throws -> [String: (tasks: Int, seconds: Double)] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT worker, count(*), total(max(0, min(3600, ? - started)))
                    FROM tasks INDEXED BY tasks_state_arrived
                    WHERE state = 'STARTED' AND orphaned = 0 AND worker IS NOT NULL GROUP BY worker
                    """,
                arguments: [now]
            ).reduce(into: [:]) { work, row in
                work[row[0] as String] = (tasks: row[1] as Int, seconds: row[2] as Double)
            }
        }
    }

    /// Gives a task the outcome that the result backend has, unless an event has changed the task since it was read.
    ///
    /// - Returns: The counts of the event that was added, or nil if the task was not changed.
    package func settle(
        _ task: TaskRecord,
        as stored: TaskRecord,
        now: Double,
        appVersion: @escaping AppVersion = { _ in nil }
    ) async throws -> Accepted? {
        guard let event = task.finalEvent(from: stored, now: now) else { return nil }
        return try await write("correcting a task") { [self] db -> Accepted? in
            guard try EventBatch.row(task.id, db)?.record == task, let reading = TaskEventReading(event, now: now)
            else { return nil }
            var batch = EventBatch(db, for: self, now: now, appVersion: appVersion)
            return try batch.add([reading])
        } ?? nil
    }
}

extension TaskRecord {
    /// The event that is missing, or nil if the stored result does not prove that the task has ended.
    fileprivate func finalEvent(from stored: TaskRecord, now: Double) -> CeleryMap? {
        let subjects = ["SUCCESS": "succeeded", "FAILURE": "failed", "REVOKED": "revoked"]
        guard !isEnded, let subject = subjects[stored.state] else { return nil }
        if stored.state == "REVOKED" {
            // Revoking stores REVOKED at once, but does not stop a task that is running.
            guard state != "STARTED" || isOrphaned else { return nil }
        } else {
            // An older result is from an earlier run with this ID.
            let began = [started, received].compactMap { $0 }.max() ?? sent ?? 0
            guard stored.timestamp >= began - 1, now - stored.timestamp > History.grace else { return nil }
        }

        var event: CeleryMap = [
            "type": .string("task-\(subject)"),
            "uuid": .string(id),
            "timestamp": .double(max(stored.timestamp, timestamp)),
            TaskEventReading.storedMark: true,
        ]
        event["hostname"] = worker.map { .string($0) }
        let texts = ["result": stored.result, "exception": stored.exception, "traceback": stored.traceback]
        for (key, text) in texts where stored.state != "REVOKED" { event[key] = text.map { .string($0) } }
        return event
    }
}
