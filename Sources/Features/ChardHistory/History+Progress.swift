import ChardCrypto
import ChardMonitorModel
import GRDB

extension History {
    /// What the current attempts of these tasks have reported in events, by task ID.
    package func progress(of ids: [String]) async throws -> [String: TaskProgress] {
        try await database.read { db in
            let read = try db.cachedStatement(
                sql: """
                    SELECT m.text FROM tasks t JOIN moments m ON m.task = t.number
                    WHERE t.id = ? AND m.type = ? AND m.time > coalesce(t.retried, 0) AND m.time > t.started - 1
                    """
            )
            return try ids.reduce(into: [:]) { progressByID, id in
                guard let text = try String.fetchOne(read, arguments: [id, TaskMoment.progress]) else { return }
                progressByID[id] = TaskProgress(json: Ciphertext.revealed(text))
            }
        }
    }
}
