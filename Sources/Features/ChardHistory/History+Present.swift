import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardMonitorModel
import Foundation
import GRDB

/// Corrects unfinished tasks by what workers and the broker hold now. A task that neither is known to hold is orphaned:
/// its outcome is unknown until an event, a worker or the result backend reports it.
extension History {
    /// SQL that excludes delayed tasks. Those stay in the broker or return there, whatever happens to a worker or to
    /// the monitor.
    private static let isDue = "NOT coalesce(julianday(eta) > julianday(:now, 'unixepoch'), 0)"

    /// Orphans the tasks of a worker whose last event is older than `time`.
    ///
    /// - Returns: The number of tasks that were orphaned.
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

    /// The broker's queues at one time.
    package struct Queues: Sendable {
        /// The number of messages in each queue.
        package var sizes: [String: Int] = [:]
        /// The queues that have no messages, not even unacknowledged ones.
        package var empty: Set<String> = []
        /// The names of tasks that can wait outside their queue.
        package var exempt: Set<String> = []

        package init() {}
    }

    /// Orphans the tasks from before `time` that cannot be in their queues any more, the oldest first.
    ///
    /// - Parameter gapEnd: Tasks from before it also need a listed queue that has not moved past them.
    package func loseSight(outside queues: Queues, at time: Double, gapEnd: Double) async throws -> Int {
        let numbers = try await database.read { db in
            try Self.numbersOfTasks(outside: queues, at: time, gapEnd: gapEnd, db)
        }
        guard !numbers.isEmpty else { return 0 }
        let condition = "number IN (SELECT value FROM json_each(?)) AND +state IN ('PENDING', 'RECEIVED')"
        return try await orphan(condition + " AND arrived < ?", ["\(numbers)", time])
    }

    /// A task that the history counts as waiting.
    private struct WaitingTask {
        var number: Int64
        /// The task's queue, or an empty string if it is unknown.
        var queue: String
        var arrived: Double
        var name: String
    }

    /// One call orphans at most this many tasks.
    private static let maxOrphansPerCall = 50_000
    /// A received task is left alone for this many seconds after its arrival.
    private static let receivedGracePeriod = 300.0

    /// Assigns each queue's messages to its newest tasks, and returns the tasks for which no message is left.
    private static func numbersOfTasks(
        outside queues: Queues,
        at time: Double,
        gapEnd: Double,
        _ db: Database
    ) throws -> [Int64] {
        let sql = """
            SELECT number, coalesce(queue, ''), arrived, name FROM tasks INDEXED BY tasks_state_arrived
            WHERE state = :state AND arrived < :now AND orphaned = 0 AND \(isDue) ORDER BY arrived DESC
            """
        var unassignedMessages = queues.sizes
        var headsByQueue: [String: [String: Double]] = [:]

        /// Whether the queue has delivered later tasks of the same name since a gap that hid this task's fate.
        func checkOvertaken(_ task: WaitingTask) throws -> Bool {
            guard task.arrived < gapEnd else { return false }
            let queueHeads = try headsByQueue[task.queue] ?? heads(of: task.queue, after: gapEnd, db)
            headsByQueue[task.queue] = queueHeads
            return task.arrived < (queueHeads[task.name] ?? 0)
        }

        /// Returns false if no message is left. A queue that is not listed has one for each task from after the gap.
        func assignMessage(to task: WaitingTask) -> Bool {
            guard let remaining = unassignedMessages[task.queue] else { return task.arrived >= gapEnd }
            unassignedMessages[task.queue] = remaining - 1
            return remaining > 0
        }

        var numbers: [Int64] = []
        for (state, before) in [("PENDING", time), ("RECEIVED", time - receivedGracePeriod)] {
            let rows = try Row.fetchCursor(db, sql: sql, arguments: ["state": state, "now": before])
            while numbers.count < maxOrphansPerCall, let row = try rows.next() {
                let task = WaitingTask(number: row[0], queue: row[1], arrived: row[2], name: row[3])
                if queues.exempt.contains(task.name) { continue }
                // Only an empty queue proves that no worker holds a received task.
                if state == "RECEIVED", !queues.empty.contains(task.queue) { continue }

                let isOvertaken = try checkOvertaken(task)
                let hasMessage = assignMessage(to: task)
                if isOvertaken || !hasMessage { numbers.append(task.number) }
            }
        }
        return numbers
    }

    /// For each task name, the send time of the oldest task that arrived after `time` and that the queue has delivered.
    ///
    /// Names are kept apart because they can differ in priority. A few tasks of one name can too, so a name needs ten
    /// deliveries.
    private static func heads(of queue: String, after time: Double, _ db: Database) throws -> [String: Double] {
        let sql = """
            SELECT name, min(coalesce(sent, received)) FROM (
              SELECT * FROM tasks INDEXED BY tasks_queue WHERE queue = ? AND arrived >= ? ORDER BY arrived LIMIT 5000
            ) WHERE received NOTNULL AND eta IS NULL AND retries = 0 GROUP BY name HAVING count(*) >= 10
            """
        return try Row.fetchAll(db, sql: sql, arguments: [queue, time]).reduce(into: [:]) { heads, row in
            heads[row[0] as String] = row[1] as Double
        }
    }

    private func orphan(_ condition: String, _ arguments: StatementArguments) async throws -> Int {
        let count = try await write("marking tasks with an unknown outcome") { db in
            try db.execute(
                sql: "UPDATE tasks SET orphaned = 1 WHERE orphaned = 0 AND \(condition)",
                arguments: arguments
            )
            return db.changesCount
        }
        return count ?? 0
    }

    /// Records the tasks that workers have listed as theirs. The caller must have redacted them.
    package func confirm(_ held: [TaskRecord]) async throws {
        try await change(Dictionary(grouping: held, by: \.id)) { [settings] task, listed in
            task.merge(held: listed, maxText: settings.maxText)
        }
    }

    /// Replaces withheld output, now that the events' secrets are known and removed.
    package func restoreOutput(of events: [CeleryMap]) async throws {
        let newest = events.compactMap { TaskEventReading($0, now: clock.seconds) }
            .sorted { $0.timestamp > $1.timestamp }
        try await change(Dictionary(grouping: newest, by: \.id)) { [settings, redact] task, event in
            for (key, path) in TaskRecord.outputs {
                guard let text = event.text(key, to: .max) else { continue }
                guard task[keyPath: path] == Redaction.withheld(text, key) else { continue }
                let shorten = key == "traceback" ? Traceback.shortened : TaskEventReading.cut
                task[keyPath: path] = shorten(redact(text), settings.maxText)
            }
        }
    }

    /// Changes tasks in one transaction, by applying each of their items. The keys of `items` are task IDs.
    private func change<Item: Sendable>(
        _ items: [String: [Item]],
        _ apply: @escaping @Sendable (inout TaskRecord, Item) -> Void
    ) async throws {
        guard !items.isEmpty else { return }
        _ = try await write("correcting tasks") { [self] db in
            var batch = EventBatch(db, for: self, now: clock.seconds)
            for (id, items) in items {
                try batch.change(id) { task in
                    for item in items { apply(&task, item) }
                }
            }
            try batch.flush()
        }
    }

    /// Returns the IDs of the tasks whose arguments are recorded and contain no secret.
    package func tasksWithoutSecrets(among ids: Set<String>) async throws -> [String] {
        try await database.read { db in
            try ids.filter { id in
                guard let task = try EventBatch.row(id, db)?.record else { return false }
                return !task.mayHaveSecrets
            }
        }
    }
}
