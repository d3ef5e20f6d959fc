import CeleryWorker
import ChardIO
import ChardMonitorModel
import Foundation
import GRDB

/// Corrects unfinished tasks by what workers and the broker hold now. A task that nobody vouches for is orphaned: its
/// outcome is unknown until an event, a worker or the result backend reports it.
extension History {
    /// A delayed task stays in the broker or returns there, whatever happens to a worker or to the monitor.
    private static let isDue = "NOT coalesce(julianday(eta) > julianday(:now, 'unixepoch'), 0)"

    /// Orphans the tasks of a worker whose last event is older than `time`.
    ///
    /// - Returns: How many.
    @discardableResult
    package func loseSight(
        of worker: String,
        before time: Double,
        startedOnly: Bool = false,
        except kept: [String] = [],
        now: Double = WallClock.seconds
    ) async throws -> Int {
        let kept = String(decoding: try JSONEncoder().encode(kept), as: UTF8.self)
        return try await orphan(
            """
            worker = :worker AND state IN ('RECEIVED', 'STARTED') AND timestamp < :time
            AND (state = 'STARTED' OR NOT :started AND \(Self.isDue)) AND id NOT IN (SELECT value FROM json_each(:kept))
            """,
            ["worker": worker, "time": time, "started": startedOnly, "kept": kept, "now": now]
        )
    }

    /// Orphans the tasks that had reached a worker before a gap in the events ended.
    package func loseSight(inGapUntil time: Double) async throws {
        let waits = "state IN ('RECEIVED', 'RETRY') AND \(Self.isDue)"
        _ = try await orphan("(state = 'STARTED' OR \(waits)) AND timestamp < :now", ["now": time])
    }

    /// Orphans the sent tasks that cannot be in their queues any more. Queues deliver their oldest messages first.
    ///
    /// - Parameters:
    ///   - sizes: How many messages each queue held at `time`. Later tasks are not examined.
    ///   - gapEnd: Tasks from before it also need a listed queue, in which no later task has overtaken them.
    ///   - empty: The queues without messages, not even unacknowledged ones. This also ends long-received tasks.
    package func loseSight(
        beyond sizes: [String: Int],
        empty: Set<String>,
        at time: Double,
        gapEnd: Double
    ) async throws -> Int {
        let numbers = try await database.read { db in
            var (room, overtaken, found) = (sizes, [String: Double](), [Int64]())
            let rows = try Row.fetchCursor(
                db,
                sql: """
                    SELECT number, coalesce(queue, ''), arrived FROM tasks INDEXED BY tasks_state_arrived
                    WHERE state = 'PENDING' AND arrived < :now AND orphaned = 0 AND \(Self.isDue) ORDER BY arrived DESC
                    """,
                arguments: ["now": time]
            )
            while found.count < 50_000, let row = try rows.next() {
                let (queue, sent): (String, Double) = (row[1], row[2])
                if sent < gapEnd, overtaken[queue] == nil {
                    overtaken[queue] = sizes[queue] == nil ? gapEnd : try Self.lastDelivered(from: queue, db)
                }
                room[queue]? -= 1
                if room[queue] ?? 0 < 0 || sent < min(gapEnd, overtaken[queue] ?? 0) { found.append(row[0]) }
            }
            let sql = """
                SELECT number, coalesce(queue, '') FROM tasks INDEXED BY tasks_state_arrived
                WHERE state = 'RECEIVED' AND arrived < :now AND orphaned = 0 AND \(Self.isDue) LIMIT 50000
                """
            let received = try Row.fetchAll(db, sql: sql, arguments: ["now": time - 300])
            return found + received.filter { empty.contains($0[1]) }.map { $0[0] }
        }
        guard !numbers.isEmpty else { return 0 }
        let condition =
            "number IN (SELECT value FROM json_each(?)) AND +state IN ('PENDING', 'RECEIVED') AND arrived < ?"
        return try await orphan(condition, ["\(numbers)", time])
    }

    /// When the newest task that has reached a worker was sent.
    private static func lastDelivered(from queue: String, _ db: Database) throws -> Double {
        let sql = """
            SELECT max(coalesce(sent, arrived)) FROM (
              SELECT * FROM tasks INDEXED BY tasks_queue WHERE queue = ? ORDER BY arrived DESC LIMIT 2000
            ) WHERE worker <> '' AND eta IS NULL AND retries = 0
            """
        return try Double.fetchOne(db, sql: sql, arguments: [queue]) ?? 0
    }

    private func orphan(_ condition: String, _ arguments: StatementArguments) async throws -> Int {
        try await write("marking tasks with an unknown outcome") { db in
            try db.execute(
                sql: "UPDATE tasks SET orphaned = 1 WHERE orphaned = 0 AND \(condition)",
                arguments: arguments
            )
            return db.changesCount
        } ?? 0
    }

    /// Records tasks that workers have listed. They must be redacted.
    package func confirm(_ held: [TaskRecord]) async throws {
        guard !held.isEmpty else { return }
        _ = try await write("recording the workers' tasks") { [self] db in
            var batch = EventBatch(db, for: self, now: clock.seconds)
            // A batch writes each task once. A worker's list of running tasks comes last.
            for task in Dictionary(held.map { ($0.id, $0) }, uniquingKeysWith: { $1 }).values {
                try batch.confirm(task)
            }
            _ = try batch.add([])
        }
    }

    /// Those of these tasks whose arguments are recorded, and contain no secret.
    package func tasksWithoutSecrets(among ids: Set<String>) async throws -> [String] {
        try await database.read { db in try ids.filter { try EventBatch.row($0, db)?.record.mayHaveSecrets == false } }
    }
}
