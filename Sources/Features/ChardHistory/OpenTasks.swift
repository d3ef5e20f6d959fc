import ChardMonitorModel
import GRDB

/// The unfinished tasks whose phase is not the usual one for their Celery state: scheduled, paused, waiting for a
/// slot, waiting for a retry, or orphaned.
///
/// Phases change without an event, so they are not stored. Only the newest tasks of each state are examined.
package struct OpenTasks {
    package struct Entry {
        package var number: Int64
        package var state: String
        package var queue: String?
        package var worker: String?
        package var phase: TaskPhase
    }

    /// At most this many tasks of each state are examined.
    package static let most = 10_000
    /// The Celery states of unfinished tasks.
    package static let states = ["PENDING", "RECEIVED", "STARTED", "RETRY"]

    package private(set) var entries: [Entry] = []
    /// Whether there are older tasks that were not examined, and count as queued or running.
    package private(set) var isPartial = false

    init(_ rules: PhaseRules, _ db: Database, most: Int = Self.most) throws {
        for state in Self.states {
            let count = try Facts.number(Facts.tasks(in: state), db) ?? 0
            guard count > 0 else { continue }
            let most = state == "RETRY" ? most / 10 : most
            if count > Double(most) { isPartial = true }
            let rows = try Row.fetchCursor(db, sql: Self.sql(state, rules), arguments: [state, most])
            while let row = try rows.next() {
                let task = Self.task(from: row, state: state)
                let phase = rules.phase(of: task)
                guard !phase.states.contains(state) else { continue }
                entries.append(Entry(number: row[0], state: state, queue: task.queue, worker: row[6], phase: phase))
            }
        }
    }

    /// Makes a record with only the fields that decide the phase, from a row of `sql(_:_:)`.
    private static func task(from row: Row, state: String) -> TaskRecord {
        var task = TaskRecord(id: "", name: row[1], state: state, timestamp: 0)
        task.queue = row[2]
        task.eta = row[3]
        task.isOrphaned = row[4]
        task.retries = row[5]
        task.lost = row[7]
        let texts = TaskRow.Texts(args: row[8], kwargs: row[9]).revealed
        task.args = texts.args
        task.kwargs = texts.kwargs
        return task
    }

    /// The query for the tasks of a state that may be in an unusual phase. Its parameters are the state and a limit.
    static func sql(_ state: String, _ rules: PhaseRules) -> String {
        let isQueued = TaskPhase(state: state) == .queued
        let readsArguments = isQueued && rules.readsArguments
        let condition =
            if !isQueued {
                "orphaned"
            } else if rules.holdsAny {
                "1"
            } else {
                "orphaned OR eta IS NOT NULL"
            }
        return """
            SELECT t.*, \(readsArguments ? "x.args, x.kwargs" : "NULL, NULL") FROM (
              SELECT number, name, queue, eta, orphaned, retries, worker, lost FROM tasks INDEXED BY tasks_state_arrived
              WHERE state = ? ORDER BY arrived DESC LIMIT ?
            ) t \(readsArguments ? "LEFT JOIN texts x ON x.number = t.number" : "")
            WHERE \(condition)
            """
    }

    /// Restricts a filter to a phase.
    func narrow(_ filter: TaskFilter, to phase: TaskPhase, _ db: Database) throws -> TaskFilter {
        var filter = filter
        var numbersInPhase = entries.filter { $0.phase == phase }.map(\.number)
        if numbersInPhase.isEmpty, !phase.states.isEmpty {
            filter.states = phase.states
            let others = entries.filter { phase.states.contains($0.state) }.map(\.number)
            filter.numbers = others.isEmpty ? nil : .except(others)
            return filter
        }

        for state in phase.states {
            numbersInPhase += try Int64.fetchAll(
                db,
                sql: """
                    SELECT number FROM tasks INDEXED BY tasks_state_arrived WHERE state = ?
                    ORDER BY arrived DESC LIMIT ?
                    """,
                arguments: [state, Self.most]
            )
        }
        filter.numbers = .only(numbersInPhase)
        return filter
    }

    /// Turns counts by Celery state into counts by phase.
    ///
    /// - Parameter isCounted: Whether a task is among those that were counted.
    package func phases(_ states: [String: Int], isCounted: (Entry) -> Bool) -> [TaskPhase: Int] {
        var counts: [TaskPhase: Int] = [:]
        for (state, count) in states { counts[TaskPhase(state: state), default: 0] += count }
        for entry in entries where isCounted(entry) {
            counts[TaskPhase(state: entry.state), default: 0] -= 1
            counts[entry.phase, default: 0] += 1
        }
        return counts
    }
}
