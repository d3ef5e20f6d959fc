import ChardMonitorModel
import GRDB
import Synchronization

/// Queries for the list of workflows.
extension History {
    private static let maxWorkflowsPerPage = 1000

    /// Workflows with a failed task, in the shape of the table `workflows`. `newest` is the time of the last failure.
    private static let failedWorkflows = """
        (SELECT w.root, max(f.timestamp) AS newest FROM (
          SELECT coalesce(workflow, root, id) AS root, timestamp FROM tasks INDEXED BY tasks_state_timestamp
          WHERE state = 'FAILURE' ORDER BY timestamp DESC LIMIT \(maxFailures)
        ) f JOIN workflows w ON w.root = f.root GROUP BY w.root)
        """

    /// Updates `hasWorkflows` from the database.
    package func noticeWorkflows() async throws {
        let exists = try await database.read { try Bool.fetchOne($0, sql: "SELECT 1 FROM workflows LIMIT 1") }
        hasWorkflows.store(exists == true, ordering: .relaxed)
    }

    /// The members of the chord whose body is this task.
    package func members(ofChord body: String, limit: Int) async throws -> [TaskRecord] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: "\(TaskRow.read) WHERE t.chord = ? ORDER BY t.number LIMIT ?",
                arguments: [body, limit]
            ).map { TaskRow($0).record }
        }
    }

    /// Returns a page of the workflows that have more than one task, the newest first.
    ///
    /// - Parameters:
    ///   - after: The `next` cursor of the previous page.
    ///   - onlyFailed: Whether to list only workflows with a failed task, ordered by their newest failure.
    package func workflows(
        after: String?,
        limit: Int,
        onlyFailed: Bool = false
    ) async throws -> (rows: [WorkflowRow], next: String?) {
        let cursor = after.flatMap { TaskPlace($0, .timestamp) }
        let limit = min(max(limit, 1), Self.maxWorkflowsPerPage)
        let source = onlyFailed ? Self.failedWorkflows : "workflows"

        return try await database.read { db in
            // One extra row shows whether there is another page.
            let roots = try Row.fetchAll(
                db,
                sql: """
                    SELECT root, newest FROM \(source) WHERE (newest, root) < (?, ?)
                    ORDER BY newest DESC, root DESC LIMIT ?
                    """,
                arguments: [cursor?.value ?? .init(value: 1e300), cursor?.id ?? "", limit + 1]
            )
            let page = roots.prefix(limit)
            let rows = try page.compactMap { try WorkflowRowReader(id: $0["root"], db: db).read() }
            guard roots.count > limit, let last = page.last else { return (rows, nil) }
            return (rows, TaskPlace(value: last["newest"], id: last["root"]).text)
        }
    }

    /// The existing workflows with these IDs, in the same order.
    package func workflows(_ ids: [String]) async throws -> [WorkflowRow] {
        try await database.read { db in
            let existing = try ids.filter { id in
                try Bool.fetchOne(db, sql: "SELECT 1 FROM workflows WHERE root = ?", arguments: [id]) ?? false
            }
            return try existing.compactMap { try WorkflowRowReader(id: $0, db: db).read() }
        }
    }

    /// Summarizes the workflow with this ID. Returns nil if the history has none of its tasks.
    package func workflowRow(_ id: String) async throws -> WorkflowRow? {
        try await database.read { try WorkflowRowReader(id: id, db: $0).read() }
    }
}
