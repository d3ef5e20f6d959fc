import ChardMonitorModel
import GRDB

/// Summarizes one workflow as a `WorkflowRow`, without reading its tasks one by one.
struct WorkflowRowReader {
    /// The key of the workflow in the table `workflows`: the ID of its root task or of its group.
    let id: String
    let db: Database

    private static let selectTasks =
        "SELECT id, name, state, orphaned, parent, group_id, chord, chord_task, number FROM tasks"

    /// A subquery for the workflow's members. Its parameter is the workflow's ID.
    private static let members =
        "(\(selectTasks) WHERE root = ?1 UNION ALL \(selectTasks) WHERE workflow = ?1 LIMIT 30000)"

    /// A condition for the tasks that stand for a durable process.
    private static let startsProcess = "name IN (\(TaskRecord.processTasks.map { "'\($0)'" }.joined(separator: ", ")))"

    /// Aggregates that describe how the members are connected. `missing` names a chord member that was orphaned while
    /// it ran, if the chord's body was never sent.
    private static let shapeQuery = """
        SELECT count(parent) = count(DISTINCT parent) AS is_chain, count(group_id) AS members,
          count(DISTINCT group_id) AS groups, count(chord) AS in_chord, max(chord_task) AS body,
          min(number) AS oldest, total(parent = ?1) > 0 AS is_followed, total(\(startsProcess)) > 0 AS has_starts,
          max(iif(orphaned AND state = 'STARTED' AND chord NOTNULL
            AND NOT EXISTS (SELECT 1 FROM tasks WHERE id = m.chord), name, NULL)) AS missing
        FROM \(members) m
        """

    /// Returns nil if the history has none of the workflow's tasks.
    func read() throws -> WorkflowRow? {
        guard let shape = try fetch(Self.shapeQuery).first else { return nil }

        // A group has no root task, so its oldest member represents it.
        let root = try EventBatch.row(id, db)?.record
        let oldestMember = try (shape["oldest"] as Int64?).flatMap(task(number:))
        guard let firstTask = root ?? oldestMember else { return nil }

        let states = try countStates(root: root)
        var row = WorkflowRow(id: id, root: firstTask, tasks: states.values.reduce(0, +), states: states)
        setShape(of: &row, from: shape)

        if shape["has_starts"] as Bool {
            let starts = try fetch("SELECT id FROM \(Self.members) WHERE \(Self.startsProcess) LIMIT 100")
            row.startedProcesses = starts.map { $0["id"] }
        }
        if firstTask.standsForProcess { row.startedProcesses.append(firstTask.id) }
        return row
    }

    /// Counts the members and the root by Celery state. An orphaned task counts as `UNKNOWN`.
    private func countStates(root: TaskRecord?) throws -> [String: Int] {
        var counts: [String: Int] = [:]
        for row in try fetch("SELECT iif(orphaned, 'UNKNOWN', state), count(*) FROM \(Self.members) GROUP BY 1") {
            counts[row[0]] = row[1]
        }
        if let root { counts[root.countedState, default: 0] += 1 }
        return counts
    }

    private func setShape(of row: inout WorkflowRow, from shape: Row) {
        let groupCount: Int = shape["groups"]
        let groupMembers: Int = shape["members"]
        let chordMembers: Int = shape["in_chord"]

        row.isChain = shape["is_chain"]
        row.hasGroup = groupMembers > 0
        row.isChord = chordMembers > 0
        row.bodyName = shape["body"]
        row.isFollowed = shape["is_followed"]
        row.missingMember = shape["missing"]
        if groupCount == 1 { row.width = row.isChord ? chordMembers : groupMembers }
    }

    private func task(number: Int64) throws -> TaskRecord? {
        let row = try Row.fetchOne(db, sql: "\(TaskRow.read) WHERE t.number = ?", arguments: [number])
        return row.map { TaskRow($0).record }
    }

    /// Runs a query whose only parameter is the workflow's ID.
    private func fetch(_ sql: String) throws -> [Row] {
        try Row.fetchAll(db.cachedStatement(sql: sql), arguments: [id])
    }
}
