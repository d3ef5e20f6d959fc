import ChardCrypto
import ChardMonitorModel
import GRDB

/// The tasks of a workflow without their arguments and results, which would make a large one slow to read.
package struct WorkflowOutline: Sendable {
    /// The oldest first.
    package var tasks: [TaskRecord] = []
    /// The events of earlier attempts, by task ID.
    var earlier: [String: [TaskMoment]] = [:]
    /// Whether the workflow has more than `maxTasks` tasks.
    package var isCut = false

    package static let maxTasks = 30_000

    /// Reconstructs the attempts of one of the workflow's tasks.
    package func attempts(of task: TaskRecord) -> [TaskAttempt] {
        guard let stored = earlier[task.id] else {
            // Most tasks run once, and a large workflow is much faster without sorting their events.
            if let started = task.started, let ended = task.succeeded, task.retried == nil, started <= ended {
                let queued = min(task.sent ?? started, task.received ?? started, started)
                return [TaskAttempt(queued: queued, started: started, ended: ended, outcome: .succeeded)]
                    .withBrokerTime(of: task, sent: task.sent)
            }
            return TaskAttempt.all(task, task.ownMoments)
        }
        let own = task.ownMoments.filter { moment in
            !stored.contains { $0.type == moment.type && $0.time == moment.time }
        }
        return TaskAttempt.all(task, own + stored)
    }
}

extension History {
    /// The start of a query for tasks that leaves their texts null.
    private static let withoutTexts = "SELECT \(TaskRow.columns) FROM tasks t LEFT JOIN texts x ON 0"

    /// Reads the workflow that an ID belongs to.
    ///
    /// - Parameter id: The ID of the root, of any of its tasks, of a group, or of a chord's body, even one that never
    ///   ran.
    package func outline(ofWorkflow id: String) async throws -> WorkflowOutline {
        let workflow = try await database.read { db in
            let sql = "SELECT coalesce(workflow, root, id) FROM tasks WHERE"
            return try String.fetchOne(db, sql: "\(sql) id = ?", arguments: [id])
                ?? String.fetchOne(db, sql: "\(sql) chord = ? LIMIT 1", arguments: [id]) ?? id
        }
        return try await outline(ofRoot: workflow)
    }

    /// Reads the workflow with this root.
    ///
    /// A durable process is the root of its steps, even if the task that started it is a part of another workflow.
    package func outline(ofRoot workflow: String) async throws -> WorkflowOutline {
        try await database.read { db in
            // Each step of a durable process has a second task, which only reports its end.
            let members = ["id", "root", "workflow"].map {
                "SELECT number FROM tasks WHERE \($0) = ?1 AND name NOT IN ('chard.process.done', 'chard.process.failed')"
            }.joined(separator: " UNION ")

            var outline = WorkflowOutline()
            let rows = try Row.fetchCursor(
                db,
                sql: """
                    \(Self.withoutTexts) WHERE t.number IN (\(members) ORDER BY 1 LIMIT ?2)
                    ORDER BY coalesce(t.sent, t.received, t.timestamp), t.number
                    """,
                arguments: [workflow, WorkflowOutline.maxTasks]
            )
            while let row = try rows.next() { outline.tasks.append(TaskRow(row).record) }
            outline.isCut = outline.tasks.count == WorkflowOutline.maxTasks

            let moments = try Row.fetchCursor(
                db,
                sql: """
                    SELECT t.id, m.type, m.time, m.worker, m.text FROM moments m JOIN tasks t ON t.number = m.task
                    WHERE m.task IN (\(members) ORDER BY 1 LIMIT ?2)
                    """,
                arguments: [workflow, WorkflowOutline.maxTasks]
            )
            while let row = try moments.next() {
                let moment = TaskMoment(
                    type: row[1],
                    time: row[2],
                    worker: row[3],
                    text: (row[4] as String?).map(Ciphertext.revealed)
                )
                outline.earlier[row[0], default: []].append(moment)
            }
            return outline
        }
    }

    /// The first tasks that a task sent, or that follow it in a chain.
    package func children(of task: TaskRecord, limit: Int) async throws -> [TaskRecord] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql:
                    "\(Self.withoutTexts) WHERE t.root = ? AND t.parent = ? AND t.id != t.parent ORDER BY t.number LIMIT ?",
                arguments: [task.rootID ?? task.id, task.id, limit]
            ).map { TaskRow($0).record }
        }
    }

    /// The arguments of these tasks, by ID.
    package func arguments(of ids: [String]) async throws -> [String: (args: String?, kwargs: String?)] {
        try await database.read { db in
            let read = try db.cachedStatement(
                sql: "SELECT x.args, x.kwargs FROM tasks t JOIN texts x ON x.number = t.number WHERE t.id = ?"
            )
            return try ids.reduce(into: [:]) { all, id in
                guard let row = try Row.fetchOne(read, arguments: [id]) else { return }
                let texts = TaskRow.Texts(args: row[0], kwargs: row[1]).revealed
                all[id] = (texts.args, texts.kwargs)
            }
        }
    }

    /// Whether a workflow has this ID, as the ID of its root task or of its group.
    package func hasWorkflow(_ id: String) async throws -> Bool {
        try await database.read { db in
            try Bool.fetchOne(db, sql: "SELECT 1 FROM workflows WHERE root = ?", arguments: [id]) ?? false
        }
    }

    // MARK: Groups that no event reports

    /// The tasks of these workflows that are most likely members of a group: the newest, and the parents of the
    /// newest, one of which is the member that sent a chord's body.
    package func possibleMembers(inWorkflows ids: [String]) async throws -> [TaskRecord] {
        try await database.read { db in
            let newest = try db.cachedStatement(
                sql: """
                    SELECT id, parent FROM (
                      SELECT * FROM (SELECT number, id, parent FROM tasks WHERE root = ?1 ORDER BY number DESC LIMIT 3)
                      UNION SELECT * FROM (
                        SELECT number, id, parent FROM tasks WHERE workflow = ?1 ORDER BY number DESC LIMIT 1
                      )
                    ) ORDER BY number DESC
                    """
            )
            let read = try db.cachedStatement(sql: "\(Self.withoutTexts) WHERE t.id = ?")
            return try ids.flatMap { id in
                let rows = try Row.fetchAll(newest, arguments: [id])
                let tasks = Set(rows.compactMap { $0[1] as String? } + rows.prefix(1).map { $0[0] as String })
                return try tasks.compactMap { try Row.fetchOne(read, arguments: [$0]).map { TaskRow($0).record } }
            }
        }
    }

    /// The tasks that arrived next to a task, the nearest first.
    package func neighbours(of id: String, isLater: Bool, limit: Int) async throws -> [TaskRecord] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    \(Self.withoutTexts) WHERE t.number \(isLater ? ">" : "<") (SELECT number FROM tasks WHERE id = ?)
                    ORDER BY t.number \(isLater ? "ASC" : "DESC") LIMIT ?
                    """,
                arguments: [id, limit]
            ).map { TaskRow($0).record }
        }
    }

    /// Records what Chard's workers report in their events: a task's group, and the body of its chord.
    package func join(_ members: [TaskRecord], group: String, body: TaskRecord?) async throws {
        _ = try await write("recording a group", byAnybody: true) { db in
            let setGroup = try db.cachedStatement(
                sql: """
                    UPDATE tasks SET group_id = ?, chord = coalesce(chord, ?), chord_task = coalesce(chord_task, ?)
                    WHERE id = ?
                    """
            )
            for member in members { try setGroup.execute(arguments: [group, body?.id, body?.name, member.id]) }

            // Members that a task sent already share its workflow. Those that a client sent are each their own root.
            let roots = Set(members.map { $0.rootID ?? $0.id })
            guard roots.count > 1 || members.contains(where: { roots.contains($0.id) }) else { return }
            let setWorkflow = try db.cachedStatement(
                sql: "UPDATE tasks SET workflow = ?1 WHERE (id = ?2 OR root = ?2) AND workflow IS NULL"
            )
            let deleteWorkflow = try db.cachedStatement(sql: "DELETE FROM workflows WHERE root = ?")
            for root in roots {
                try setWorkflow.execute(arguments: [group, root])
                try deleteWorkflow.execute(arguments: [root])
            }

            try db.execute(
                sql: """
                    INSERT OR REPLACE INTO workflows (root, newest, tasks)
                    SELECT workflow, max(timestamp), count(*) FROM tasks WHERE workflow = ? GROUP BY workflow
                    """,
                arguments: [group]
            )
        }
    }
}
