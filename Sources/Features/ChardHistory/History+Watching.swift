import ChardMonitorModel
import GRDB

/// The small, bounded queries behind the monitor's headline.
extension History {
    /// A task whose last event is its start.
    package struct StartedTask: Sendable {
        package var id: String
        package var name: String
        package var worker: String
        /// Nil unless an event has reported it.
        package var queue: String?
        /// Seconds since 1970, on its worker's clock.
        package var started: Double
    }

    /// A task that was sent by no other task.
    package struct Arrival: Sendable {
        package var id: String
        /// Seconds since 1970.
        package var time: Double
    }

    /// The 2,000 tasks that have been running longest, the oldest first.
    package func runningTasks() async throws -> [StartedTask] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT id, name, worker, CASE WHEN queue_told THEN queue END, started
                    FROM tasks INDEXED BY tasks_state_started
                    WHERE state = 'STARTED' AND started > 0 AND orphaned = 0 AND name <> '' ORDER BY started LIMIT 2000
                    """
            ).map { row in StartedTask(id: row[0], name: row[1], worker: row[2], queue: row[3], started: row[4]) }
        }
    }

    /// Returns the workers that have received a task without an ETA, and have not started it.
    package func workersHoldingDueTasks(among workers: Set<String>) async throws -> Set<String> {
        guard !workers.isEmpty else { return [] }
        return try await database.read { db in
            try String.fetchSet(
                db,
                sql: """
                    SELECT worker FROM (
                      SELECT worker, eta, orphaned FROM tasks INDEXED BY tasks_state_arrived
                      WHERE state = 'RECEIVED' ORDER BY arrived DESC LIMIT 2000
                    ) WHERE eta IS NULL AND orphaned = 0
                    """
            ).intersection(workers)
        }
    }

    /// By task name, the seconds of its longest successful run. Names whose runs all took under 5 s are missing.
    package func longestRuns() async throws -> [String: Double] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT name, max(runtime) FROM (
                      SELECT name, runtime FROM tasks INDEXED BY tasks_state_runtime
                      WHERE state = 'SUCCESS' AND runtime >= 5 ORDER BY runtime DESC LIMIT 20000
                    ) GROUP BY name
                    """
            ).reduce(into: [:]) { longest, row in
                longest[row[0] as String] = row[1] as Double
            }
        }
    }

    /// The last 3,000 tasks that succeeded, failed or were retried in a period, the oldest first.
    package func lastEnded(from: Double, to: Double) async throws -> [TaskRecord] {
        try await database.read { db in
            let parts = ["SUCCESS", "FAILURE", "RETRY"].map { state in
                """
                SELECT * FROM (
                  SELECT id, timestamp FROM tasks INDEXED BY tasks_state_timestamp
                  WHERE state = '\(state)' AND timestamp >= ?1 AND timestamp < ?2 ORDER BY timestamp DESC LIMIT 3000
                )
                """
            }
            let sql = parts.joined(separator: " UNION ALL ") + " ORDER BY timestamp DESC LIMIT 3000"
            return try String.fetchAll(db, sql: sql, arguments: [from, to]).reversed()
                .compactMap { try EventBatch.row($0, db)?.record }
        }
    }

    /// By name, the newest tasks without a parent, the newest first.
    package func arrivals(of names: Set<String>) async throws -> [String: [Arrival]] {
        try await database.read { db in
            var byName: [String: [Arrival]] = [:]
            for name in names {
                // A Python task that retries itself becomes its own parent.
                byName[name] = try Row.fetchAll(
                    db,
                    sql: """
                        SELECT id, arrived FROM (
                          SELECT id, arrived, parent FROM tasks INDEXED BY tasks_name
                          WHERE name = ? ORDER BY arrived DESC LIMIT 20
                        ) WHERE parent IS NULL OR parent = id ORDER BY arrived DESC
                        """,
                    arguments: [name]
                ).map { Arrival(id: $0[0], time: $0[1]) }
            }
            return byName
        }
    }
}
