import ChardMonitorModel
import GRDB
import Synchronization

extension History {
    package func noticeWorkflows() async throws {
        let found = try await database.read { try Bool.fetchOne($0, sql: "SELECT 1 FROM workflows LIMIT 1") }
        hasWorkflows.store(found == true, ordering: .relaxed)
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

    /// The newest workflows that have more than one task.
    ///
    /// - Parameter onlyFailed: Only those with a failed task, ordered by their newest failure.
    package func workflows(
        after: String?,
        limit: Int,
        onlyFailed: Bool = false
    ) async throws -> (rows: [WorkflowRow], next: String?) {
        let place = after.flatMap { TaskPlace($0, .timestamp) }
        let limit = min(max(limit, 1), 1000)
        return try await database.read { db in
            let source =
                onlyFailed
                ? """
                (SELECT w.root, max(f.timestamp) AS newest FROM (
                  SELECT coalesce(workflow, root, id) AS root, timestamp FROM tasks INDEXED BY tasks_state_timestamp
                  WHERE state = 'FAILURE' ORDER BY timestamp DESC LIMIT \(Self.maxFailures)
                ) f JOIN workflows w ON w.root = f.root GROUP BY w.root)
                """ : "workflows"
            let roots = try Row.fetchAll(
                db,
                sql: """
                    SELECT root, newest FROM \(source) WHERE (newest, root) < (?, ?)
                    ORDER BY newest DESC, root DESC LIMIT ?
                    """,
                arguments: [place?.value ?? .init(value: 1e300), place?.id ?? "", limit + 1]
            )
            let rows = try roots.prefix(limit).compactMap { try Self.workflow($0[0] as String, db) }
            let last = roots.count > limit ? roots.prefix(limit).last : nil
            return (rows, last.map { TaskPlace(value: $0[1], id: $0[0]).text })
        }
    }

    /// The existing workflows with these IDs, in the same order.
    package func workflows(_ ids: [String]) async throws -> [WorkflowRow] {
        try await database.read { db in
            try ids.filter { id in
                try Bool.fetchOne(db, sql: "SELECT 1 FROM workflows WHERE root = ?", arguments: [id]) ?? false
            }.compactMap { try Self.workflow($0, db) }
        }
    }

    package func workflowRow(_ id: String) async throws -> WorkflowRow? {
        try await database.read { try Self.workflow(id, $0) }
    }

    /// - Parameter id: As in `workflows.root`.
    private static func workflow(_ id: String, _ db: Database) throws -> WorkflowRow? {
        let columns = "SELECT id, name, state, orphaned, parent, group_id, chord, chord_task, number FROM tasks"
        let members = "(\(columns) WHERE root = ?1 UNION ALL \(columns) WHERE workflow = ?1 LIMIT 30000)"
        let starts = "name IN (\(TaskRecord.processTasks.map { "'\($0)'" }.joined(separator: ", ")))"
        func rows(_ sql: String) throws -> [Row] { try Row.fetchAll(db.cachedStatement(sql: sql), arguments: [id]) }
        guard
            let shape = try rows(
                """
                SELECT count(parent) = count(DISTINCT parent) AS is_chain, count(group_id) AS members,
                  count(DISTINCT group_id) AS groups, count(chord) AS in_chord, max(chord_task) AS body,
                  min(number) AS oldest, total(parent = ?1) > 0 AS is_followed, total(\(starts)) > 0 AS has_starts,
                  max(iif(orphaned AND state = 'STARTED' AND chord NOTNULL
                    AND NOT EXISTS (SELECT 1 FROM tasks WHERE id = m.chord), name, NULL)) AS missing
                FROM \(members) m
                """
            ).first
        else { return nil }
        let head = try EventBatch.row(id, db)
        let oldest = try (shape["oldest"] as Int64?).flatMap { number in
            try Row.fetchOne(db, sql: "\(TaskRow.read) WHERE t.number = ?", arguments: [number]).map(TaskRow.init)
        }
        guard let first = (head ?? oldest)?.record else { return nil }
        var row = WorkflowRow(id: id, root: first, tasks: 0, states: [:])
        for found in try rows("SELECT iif(orphaned, 'UNKNOWN', state), count(*) FROM \(members) GROUP BY 1") {
            row.states[found[0]] = found[1]
        }
        if let head { row.states[head.record.countedState, default: 0] += 1 }
        row.tasks = row.states.values.reduce(0, +)
        let grouped: Int = shape["members"]
        let inChord: Int = shape["in_chord"]
        (row.isChain, row.hasGroup, row.isChord) = (shape["is_chain"], grouped > 0, inChord > 0)
        (row.bodyName, row.isFollowed, row.missingMember) = (shape["body"], shape["is_followed"], shape["missing"])
        if shape["groups"] as Int == 1 { row.width = row.isChord ? inChord : grouped }
        if shape["has_starts"] as Bool {
            row.startedProcesses = try rows("SELECT id FROM \(members) WHERE \(starts) LIMIT 100").map { $0[0] }
        }
        if first.standsForProcess { row.startedProcesses.append(first.id) }
        return row
    }
}
