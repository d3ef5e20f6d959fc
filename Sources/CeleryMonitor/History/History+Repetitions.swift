import GRDB

/// That a task was sent once more by somebody here.
struct Repetition: Sendable, Hashable {
    var newID: String
    var who: String
    /// Seconds since 1970.
    var time: Double
}

/// Among the moments of the task that was sent again.
extension History {
    private static let type = "sent-again"

    func add(_ repetition: Repetition, of id: String) async throws {
        _ = try await write("recording the retry of \(id)", byAnybody: true) { db in
            try db.execute(
                sql: """
                    INSERT INTO moments (task, number, type, time, worker, text)
                    SELECT number, (SELECT coalesce(max(number), 0) + 1 FROM moments WHERE task = tasks.number), ?, ?, ?, ?
                    FROM tasks WHERE id = ?
                    """,
                arguments: [Self.type, repetition.time, repetition.who, repetition.newID, id]
            )
        }
    }

    /// The newest last, by the ids of those that were sent again.
    func repetitions(of ids: [String]) async throws -> [String: [Repetition]] {
        guard !ids.isEmpty else { return [:] }
        return try await database.read { db in
            var found: [String: [Repetition]] = [:]
            for start in stride(from: 0, to: ids.count, by: 1000) {
                let some = ids[start..<min(start + 1000, ids.count)]
                let rows = try Row.fetchAll(
                    db,
                    sql: """
                        SELECT t.id, m.text, m.worker, m.time FROM tasks t JOIN moments m ON m.task = t.number
                        WHERE t.id IN (\(databaseQuestionMarks(count: some.count))) AND m.type = ? ORDER BY m.number
                        """,
                    arguments: StatementArguments(Array(some) + [Self.type])
                )
                for row in rows {
                    found[row[0], default: []].append(Repetition(newID: row[1], who: row[2], time: row[3]))
                }
            }
            return found
        }
    }
}
