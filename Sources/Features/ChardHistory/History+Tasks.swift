import ChardCrypto
import ChardMonitorModel
import GRDB

extension History {
    /// A page is no longer than this.
    static let maxPage = 1000

    /// - Parameters:
    ///   - after: `TaskPage.next` of the page before.
    ///   - countsStates: Whether the page tells `states`.
    /// - Throws: `PageError.badRequest` for a place that is none.
    package func tasks(
        _ filter: TaskFilter,
        after: String?,
        limit: Int,
        countsStates: Bool = false
    ) async throws -> TaskPage {
        try await database.read { db in
            let query = try TaskSelect(filter, db)
            var found = try query.page(after: after, limit: limit)
            if countsStates {
                var all = filter
                all.states = []
                found.states =
                    try filter.states.isEmpty
                    ? query.countsByState() : TaskSelect(all, db, like: query).countsByState()
            }
            return found
        }
    }

    package func task(_ id: String) async throws -> TaskRecord? {
        try await database.read { try EventBatch.row(id, $0)?.record }
    }

    /// What happened to a task, in order.
    package func moments(_ id: String) async throws -> [TaskMoment] {
        try await database.read { db in
            guard let row = try EventBatch.row(id, db), let number = row.number else { return [] }
            let stored = try Row.fetchAll(
                db,
                sql: "SELECT type, time, worker, text FROM moments WHERE task = ?",
                arguments: [number]
            ).map { TaskMoment(type: $0[0], time: $0[1], worker: $0[2], text: ($0[3] as String?).map(Ciphertext.revealed)) }
            let own = row.record.ownMoments.filter { own in
                !stored.contains { $0.type == own.type && $0.time == own.time }
            }
            return (own + stored).sorted { ($0.time, $0.rank) < ($1.time, $1.rank) }
        }
    }

    /// The ids of the tasks that these have sent, by theirs; of those that are in the history.
    package func children(of ids: [String]) async throws -> [String: [String]] {
        guard !ids.isEmpty else { return [:] }
        return try await database.read { db in
            var children: [String: [String]] = [:]
            // SQLite takes 32,766 arguments; these are given twice.
            for start in stride(from: 0, to: ids.count, by: 1000) {
                let some = Array(ids[start..<min(start + 1000, ids.count)])
                let marks = databaseQuestionMarks(count: some.count)
                let rows = try Row.fetchAll(
                    db,
                    sql: """
                        SELECT parent, id FROM tasks WHERE root IN
                        (SELECT coalesce(root, id) FROM tasks WHERE id IN (\(marks))) AND parent IN (\(marks))
                        ORDER BY number LIMIT 100000
                        """,
                    arguments: StatementArguments(some + some)
                )
                for row in rows { children[row["parent"], default: []].append(row["id"]) }
            }
            return children
        }
    }

    /// Names of all tasks in the history, sorted.
    package func taskNames() async throws -> [String] { try await values(of: "name") }

    /// The values of a column (`worker`, `queue`, `tenant`) that are there, sorted, at most a thousand.
    package func values(of column: String) async throws -> [String] {
        guard TaskSelect.dimensions.contains(column) || column == "state" else { return [] }
        return try await database.read { try TaskSelect.values(of: column, $0, limit: 1000) }
    }

    /// The newest first.
    package func audit(before: Double?, limit: Int) async throws -> [AuditEntry] {
        try await audit(AuditFilter(before: before), limit: limit)
    }
}

extension TaskMoment {
    /// Of what happened at the same time, the order in which it must have.
    fileprivate var rank: Int {
        ["task-sent", "task-received", "task-started"].firstIndex(of: type) ?? 3
    }
}
