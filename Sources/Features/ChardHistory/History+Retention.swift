import CeleryWorker
import ChardMonitorModel
import ChardServices
import GRDB

extension History {
    /// Tasks that one step takes away: some milliseconds of the writer's time.
    private static let step = 500
    /// And when events come so fast that each step waits long for its turn.
    private static let longStep = 2500

    /// Takes away what is too old or too much, one small step. Also indexes some arguments of an earlier release.
    ///
    /// - Returns: Whether there is more to do.
    package func prune(now: Double) async throws -> Bool {
        let (settings, maxTasks, keys) = (settings, settings.maxTasks, keys)
        let maxAge = Double(settings.maxAge.components.seconds)
        return try await write("deleting old tasks") { db in
            let tasks = Int(try Facts.number("tasks", db) ?? 0)
            var numbers: [Int64] = []
            if tasks > maxTasks {
                // By their arrival here, which no foreign clock can disturb.
                numbers = try Int64.fetchAll(
                    db,
                    sql: "SELECT number FROM tasks ORDER BY number LIMIT ?",
                    arguments: [min(tasks - maxTasks, tasks - maxTasks > Self.longStep ? Self.longStep : Self.step)]
                )
            } else {
                numbers = try Self.expired(before: now - maxAge, db)
            }
            try Self.delete(numbers, db)
            let series = try Self.pruneSeries(db, now: now) + OutcomeBatch.prune(db, now: now, limit: Self.step)
            let samples =
                try Self.thin("depths", by: "queue", db, now: now, limit: Self.step)
                + Self.thin("replicas", by: "service", db, now: now, limit: Self.step)
            try Self.pruneOthers(db, now: now)
            try Self.pruneScaling(db, settings, now: now)
            let free = try Int.fetchOne(db, sql: "PRAGMA freelist_count") ?? 0
            if free > 1000 { try db.execute(sql: "PRAGMA incremental_vacuum(200)") }
            if try ArgumentIndex.catchUp(db, keys: keys, limit: Self.step) { return true }
            return numbers.count >= Self.step || series >= Self.step || samples >= Self.step || free > 1200
        } ?? false
    }

    private static func expired(before time: Double, _ db: Database) throws -> [Int64] {
        var numbers: [Int64] = []
        for state in try TaskSelect.values(of: "state", db, limit: 100) where numbers.count < step {
            numbers += try Int64.fetchAll(
                db,
                sql: """
                    SELECT number FROM tasks INDEXED BY tasks_state_timestamp
                    WHERE state = ? AND timestamp < ? ORDER BY timestamp LIMIT ?
                    """,
                arguments: [state, time, step - numbers.count]
            )
        }
        return numbers
    }

    private static func delete(_ numbers: [Int64], _ db: Database) throws {
        let read = try db.cachedStatement(sql: "\(TaskRow.read) WHERE t.number = ?")
        var states: [String: Int] = [:]
        var ids: [String] = []
        for number in numbers.sorted() {
            guard let row = try Row.fetchCursor(read, arguments: [number]).map(TaskRow.init).next() else { continue }
            states[row.record.state, default: 0] -= 1
            try TaskTexts.unindex(row, number, db)
            try ArgumentIndex.delete(number, db)
            ids.append(row.record.id)
            if let workflow = row.foreignWorkflow { try leaveWorkflow(workflow, db) }
        }
        // Last, because deleting several rows makes every full-text index flush its pending changes.
        for rows in ["tasks WHERE number", "texts WHERE number", "moments WHERE task"] {
            try db.execute(sql: "DELETE FROM \(rows) IN (SELECT value FROM json_each(?))", arguments: ["\(numbers)"])
        }
        try deleteLines(of: ids, db)
        try Facts.addTasks(states, db)
    }

    private static func leaveWorkflow(_ root: String, _ db: Database) throws {
        try db.cachedStatement(sql: "UPDATE workflows SET tasks = tasks - 1 WHERE root = ?").execute(arguments: [root])
        try db.cachedStatement(sql: "DELETE FROM workflows WHERE root = ? AND tasks <= 0").execute(arguments: [root])
    }

    private static func pruneSeries(_ db: Database, now: Double) throws -> Int {
        var deleted = 0
        for span in SeriesSteps.all {
            try db.cachedStatement(
                sql: """
                    DELETE FROM series WHERE (step, kind, key, time) IN
                    (SELECT step, kind, key, time FROM series WHERE step = ? AND time < ? LIMIT ?)
                    """
            ).execute(arguments: [span.seconds, Int(now - span.kept), step])
            deleted += db.changesCount
        }
        return deleted
    }

    /// The gateway's denials are limited separately, because strangers can cause any number of them.
    static func pruneAudit(_ db: Database, keeping kept: Int = 100_000) throws {
        // Counting scans the table, so it waits until the log has grown by a hundredth of the limit.
        let newest = Double(try Int.fetchOne(db, sql: "SELECT max(number) FROM audit") ?? 0)
        guard newest - (try Facts.number("audit pruned", db) ?? 0) > Double(kept / 100) else { return }
        try Facts.set(newest, "audit pruned", db)
        for comparison in ["IN", "NOT IN"] {
            try db.execute(
                sql: """
                    DELETE FROM audit WHERE action \(comparison) (?1, ?3) AND number <= (
                        SELECT number FROM audit WHERE action \(comparison) (?1, ?3) ORDER BY number DESC LIMIT 1 OFFSET ?2
                    )
                    """,
                arguments: [AuditRecord.denialAction, kept, AuditRecord.rejectionAction]
            )
        }
    }

    private static func pruneOthers(_ db: Database, now: Double) throws {
        try pruneLines(db)
        try pruneAnnotations(db, now: now)
        try pruneAudit(db)
        try db.execute(sql: "DELETE FROM gaps WHERE ends < ?", arguments: [now - SeriesSteps.hours.kept])
    }
}
