import GRDB

/// A page of tasks, with the counts of all phases for the same search.
package struct PhasedPage: Sendable {
    package var page: TaskPage
    /// The number of tasks in each phase. It is nil when counting would take too long.
    package var counts: [TaskPhase: Int]?
    /// See `OpenTasks.isPartial`.
    package var isPartial = false

    package init(page: TaskPage, isPartial: Bool = false) {
        self.page = page
        self.isPartial = isPartial
    }
}

/// What the history knows about the tasks of each queue.
package struct QueueActivity: Sendable {
    /// Failures and successes are counted over at most this many seconds.
    package static let longestSpan = 3600.0

    /// The number of tasks in each phase, by queue.
    package var counts: [String: [TaskPhase: Int]] = [:]
    /// The tasks whose queue is unknown, by worker. The key is empty if that is unknown too.
    package var withoutQueue: [String: [TaskPhase: Int]] = [:]
    /// The seconds over which failures and successes were counted. A busy system has a shorter span.
    package var spans: [TaskPhase: Double] = [:]
    /// See `OpenTasks.isPartial`.
    package var isPartial = false

    package init(isPartial: Bool = false) { self.isPartial = isPartial }

    /// Adds to the count of a queue, or to that of the worker if the queue is unknown. No count goes below zero.
    fileprivate mutating func add(_ count: Int, to phase: TaskPhase, queue: String?, worker: String?) {
        let table = queue == nil ? \QueueActivity.withoutQueue : \.counts
        let key = queue ?? worker ?? ""
        let sum = max(0, (self[keyPath: table][key]?[phase] ?? 0) + count)
        self[keyPath: table][key, default: [:]][phase] = sum
    }
}

extension History {
    /// Returns a page of the tasks that match a filter and are in `phase`, or in any phase if that is nil.
    package func tasks(
        _ filter: TaskFilter,
        in phase: TaskPhase?,
        _ rules: PhaseRules,
        after: String?,
        limit: Int
    ) async throws -> PhasedPage {
        try await database.read { db in
            let open = try OpenTasks(rules, db)
            let query = try TaskSelect(try phase.map { try open.narrow(filter, to: $0, db) } ?? filter, db)
            var result = PhasedPage(page: try query.page(after: after, limit: limit), isPartial: open.isPartial)

            // The counts cover all phases, so they need the filter without its states.
            var everyState = filter
            everyState.states = []
            let all = phase == nil && filter.states.isEmpty ? query : try TaskSelect(everyState, db, like: query)
            guard let states = try all.countsByState() else { return result }
            let numbers = open.entries.isEmpty ? nil : try all.fewNumbers()
            result.page.states = states
            result.counts = open.phases(states) { numbers?.contains($0.number) ?? true }
            if let phase, result.page.total == nil { result.page.total = result.counts?[phase] }
            return result
        }
    }

    static let activitySQL = """
        SELECT queue, count(*), min(timestamp), runner FROM (
          SELECT queue, timestamp, CASE WHEN queue IS NULL THEN worker END AS runner
          FROM tasks INDEXED BY tasks_state_timestamp WHERE state = ? AND timestamp >= ?
          ORDER BY timestamp DESC LIMIT ?
        ) GROUP BY queue, runner
        """

    /// Counts each queue's tasks by phase. Queued, paused and parked tasks are left out, because the broker counts
    /// those better.
    package func activity(_ rules: PhaseRules, now: Double, most: Int = OpenTasks.most) async throws -> QueueActivity {
        try await database.read { db in
            let open = try OpenTasks(rules, db, most: most)
            var activity = QueueActivity(isPartial: open.isPartial)

            for state in ["STARTED", "RETRY", "FAILURE", "SUCCESS"] {
                let phase = TaskPhase(state: state)
                let from = phase.isFinal ? now - QueueActivity.longestSpan : 0
                let rows = try Row.fetchAll(db, sql: Self.activitySQL, arguments: [state, from, most])
                for row in rows { activity.add(row[1], to: phase, queue: row[0], worker: row[3]) }

                let total = rows.reduce(0) { sum, row in sum + (row[1] as Int) }
                let isTruncated = total >= most
                let oldest = isTruncated ? rows.map { $0[2] as Double }.min() ?? from : from
                if phase.isFinal { activity.spans[phase] = max(1, now - oldest) }
            }

            // Correct the counts for the tasks whose phase is not the usual one for their state.
            for entry in open.entries {
                let usual = TaskPhase(state: entry.state)
                if usual != .queued { activity.add(-1, to: usual, queue: entry.queue, worker: entry.worker) }
                if [.scheduled, .retrying].contains(entry.phase) {
                    activity.add(1, to: entry.phase, queue: entry.queue, worker: entry.worker)
                }
            }
            return activity
        }
    }
}
