import GRDB

/// A page of tasks, with the counts of all phases for the same search.
package struct PhasedPage: Sendable {
    package var page: TaskPage
    /// nil when counting would take too long.
    package var counts: [TaskPhase: Int]?
    /// See `OpenTasks.isPartial`.
    package var isPartial = false

    package init(page: TaskPage, isPartial: Bool = false) { (self.page, self.isPartial) = (page, isPartial) }
}

/// What the history knows about the tasks of each queue.
package struct QueueActivity: Sendable {
    package static let longestSpan = 3600.0

    package var counts: [String: [TaskPhase: Int]] = [:]
    /// The tasks whose queue is unknown, by worker. The key is empty if that is unknown too.
    package var withoutQueue: [String: [TaskPhase: Int]] = [:]
    /// The seconds over which failures and successes were counted. A busy system has a shorter span.
    package var spans: [TaskPhase: Double] = [:]
    /// See `OpenTasks.isPartial`.
    package var isPartial = false

    package init(isPartial: Bool = false) { self.isPartial = isPartial }
}

extension History {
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
            var found = PhasedPage(page: try query.page(after: after, limit: limit), isPartial: open.isPartial)
            var everyState = filter
            everyState.states = []
            let all = phase == nil && filter.states.isEmpty ? query : try TaskSelect(everyState, db, like: query)
            guard let states = try all.countsByState() else { return found }
            let numbers = open.entries.isEmpty ? nil : try all.fewNumbers()
            found.page.states = states
            found.counts = open.phases(states) { numbers?.contains($0.number) ?? true }
            if let phase, found.page.total == nil { found.page.total = found.counts?[phase] }
            return found
        }
    }

    static let activitySQL = """
        SELECT queue, count(*), min(timestamp), runner FROM (
          SELECT queue, timestamp, CASE WHEN queue IS NULL THEN worker END AS runner
          FROM tasks INDEXED BY tasks_state_timestamp WHERE state = ? AND timestamp >= ?
          ORDER BY timestamp DESC LIMIT ?
        ) GROUP BY queue, runner
        """

    /// Queued, paused and parked tasks are left out: the broker counts those better.
    package func activity(_ rules: PhaseRules, now: Double, most: Int = OpenTasks.most) async throws -> QueueActivity {
        try await database.read { db in
            let open = try OpenTasks(rules, db, most: most)
            var activity = QueueActivity(isPartial: open.isPartial)
            func add(_ count: Int, _ phase: TaskPhase, _ queue: String?, _ worker: String?) {
                let table = queue == nil ? \QueueActivity.withoutQueue : \.counts
                let key = queue ?? worker ?? ""
                let sum = max(0, (activity[keyPath: table][key]?[phase] ?? 0) + count)
                activity[keyPath: table][key, default: [:]][phase] = sum
            }
            for state in ["STARTED", "RETRY", "FAILURE", "SUCCESS"] {
                let phase = TaskPhase(state: state)
                let from = phase.isFinal ? now - QueueActivity.longestSpan : 0
                let rows = try Row.fetchAll(db, sql: Self.activitySQL, arguments: [state, from, most])
                for row in rows { add(row[1], phase, row[0], row[3]) }
                let isCut = rows.reduce(0) { $0 + ($1[1] as Int) } >= most
                let oldest = isCut ? rows.map { $0[2] as Double }.min() ?? from : from
                if phase.isFinal { activity.spans[phase] = max(1, now - oldest) }
            }
            for entry in open.entries {
                let usual = TaskPhase(state: entry.state)
                if usual != .queued { add(-1, usual, entry.queue, entry.worker) }
                if [.scheduled, .retrying].contains(entry.phase) { add(1, entry.phase, entry.queue, entry.worker) }
            }
            return activity
        }
    }
}
