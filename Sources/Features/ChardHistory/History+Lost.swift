import CeleryWorker
import ChardMonitorModel
import Foundation
import GRDB

/// The lost tasks of one name that nobody has retried or dismissed.
package struct LostGroup: Sendable, Hashable {
    package var name: String
    package var count: Int
    /// When the first of the tasks was marked as lost, in seconds since 1970.
    package var first: Double
    package var last: Double
    package var workers: [String]
}

/// Tasks that died with their worker. Any later event of a task, or a worker that lists it, removes the mark.
extension History {
    static let lostTasksSchema = """
        ALTER TABLE tasks ADD COLUMN lost REAL;
        ALTER TABLE tasks ADD COLUMN dismissed INTEGER NOT NULL DEFAULT 0;
        CREATE INDEX tasks_lost ON tasks(lost) WHERE lost NOTNULL AND NOT dismissed;
        """

    private static let openLosses = "tasks INDEXED BY tasks_lost WHERE lost NOTNULL AND NOT dismissed"
    private static let runsOnWorker = "worker = :worker AND state = 'STARTED' AND orphaned = 0"

    /// The tasks that a worker has started in a period, and whose end the monitor would have seen.
    package func unfinishedRuns(on worker: String, startedIn period: ClosedRange<Double>) async throws -> [TaskRecord] {
        try await database.read { db in
            try String.fetchAll(
                db,
                sql: """
                    SELECT id FROM tasks INDEXED BY tasks_open
                    WHERE state IN ('RECEIVED', 'STARTED') AND \(Self.runsOnWorker) AND started BETWEEN :from AND :to
                    AND NOT EXISTS (SELECT 1 FROM moments WHERE task = tasks.number AND type = :end AND time >= started)
                    """,
                arguments: [
                    "worker": worker,
                    "from": period.lowerBound,
                    "to": period.upperBound,
                    "end": SilentEnd.eventType,
                ]
            ).compactMap { try EventBatch.row($0, db)?.record }
        }
    }

    /// Marks tasks as lost with their worker.
    ///
    /// Tasks that have ended or moved to another worker since they were read are skipped. A task that an operator has
    /// already retried is dismissed at once.
    package func markLost(_ ids: [String], with worker: String, now: Double) async throws {
        guard !ids.isEmpty else { return }
        _ = try await write("marking lost tasks") { db in
            let statement = try db.cachedStatement(
                sql: """
                    UPDATE tasks SET orphaned = 1, lost = :now, dismissed = EXISTS (
                      SELECT 1 FROM moments
                      WHERE task = tasks.number AND type = '\(Self.confirmedType)' AND text <> tasks.id
                    ) WHERE id = :id AND \(Self.runsOnWorker)
                    """
            )
            for id in ids { try statement.execute(arguments: ["id": id, "worker": worker, "now": now]) }
        }
    }

    /// Removes the marks for a worker that only seemed dead. Its tasks have an unknown outcome until it reports them.
    package func unmarkLost(with worker: String, since time: Double) async throws {
        _ = try await write("correcting lost tasks") { db in
            try db.execute(
                sql: """
                    UPDATE tasks INDEXED BY tasks_open SET lost = NULL
                    WHERE state IN ('RECEIVED', 'STARTED') AND worker = ? AND orphaned = 1 AND lost >= ?
                    """,
                arguments: [worker, time]
            )
        }
    }

    /// The lost tasks that are not dismissed, grouped by name, the largest group first.
    package func lostGroups(since time: Double = 0) async throws -> [LostGroup] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT name, count(*), min(lost), max(lost), json_group_array(DISTINCT worker)
                    FROM \(Self.openLosses) AND lost >= ? GROUP BY name ORDER BY 2 DESC, name
                    """,
                arguments: [time]
            ).map { row in
                let workers = try JSONDecoder().decode([String].self, from: Data((row[4] as String).utf8))
                return LostGroup(name: row[0], count: row[1], first: row[2], last: row[3], workers: workers.sorted())
            }
        }
    }

    /// The IDs of the tasks in `lostGroups`, in the order of their starts.
    ///
    /// - Parameters:
    ///   - name: Nil for all names.
    ///   - time: Tasks that were lost after it are left out.
    package func lostTasks(named name: String?, until time: Double) async throws -> [String] {
        try await database.read { db in
            try String.fetchAll(
                db,
                sql: "SELECT id FROM \(Self.openLosses) AND lost <= ? AND name = coalesce(?, name) ORDER BY started",
                arguments: [time, name]
            )
        }
    }

    /// Stops reporting these tasks as a problem. They stay marked as lost.
    package func dismissLost(_ ids: [String]) async throws {
        _ = try await write("dismissing lost tasks", byAnybody: true) { db in
            for id in ids { try Self.dismissLost(id, db) }
        }
    }

    static func dismissLost(_ id: String, _ db: Database) throws {
        try db.cachedStatement(sql: "UPDATE tasks SET dismissed = 1 WHERE id = ? AND lost NOTNULL")
            .execute(arguments: [id])
    }
}
