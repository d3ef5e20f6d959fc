import ChardMonitorModel
import Foundation
import GRDB

/// Retries are stored among the moments of the retried task.
extension History {
    static let confirmedType = "sent-again"
    private static let unconfirmedType = "sending-again"
    /// The SQL list of the moment types that record a retry.
    private static let types = "('\(confirmedType)', '\(unconfirmedType)')"

    /// Records retries by the IDs of the retried tasks. Tasks that are not in the history are ignored.
    package func add(_ repetitions: [(id: String, repetition: Repetition)]) async throws {
        guard !repetitions.isEmpty else { return }
        _ = try await write("recording retries", byAnybody: true) { db in
            for (id, repetition) in repetitions { try Self.insert(repetition, of: id, db) }
        }
    }

    /// Records a retry before it is sent, so that only one of several simultaneous requests sends it.
    ///
    /// - Parameter earlier: The retries that the caller had read when it decided.
    /// - Returns: False if there has been another one since.
    package func claim(_ repetition: Repetition, of id: String, after earlier: [Repetition]) async throws -> Bool {
        try await write("recording the retry of \(id)", byAnybody: true) { db in
            let last = try Double.fetchOne(
                db,
                sql: "SELECT time FROM moments WHERE \(Self.ofTask) ORDER BY number DESC LIMIT 1",
                arguments: [id]
            )
            guard last == earlier.last?.time else { return false }
            if let repeated = earlier.last, repeated.newID == repetition.newID { try Self.delete(repeated, of: id, db) }
            try Self.insert(repetition, of: id, db)
            return true
        } ?? false
    }

    /// Confirms or withdraws a claim. A lost task is no longer a problem once its retry is confirmed.
    ///
    /// - Parameter newID: The ID that the retry was sent with, or nil if it was not sent.
    package func amend(_ repetition: Repetition, of id: String, newID: String?) async throws {
        _ = try await write("recording the retry of \(id)", byAnybody: true) { db in
            try Self.delete(repetition, of: id, db)
            guard let newID else { return }
            try Self.dismissLost(id, db)
            var confirmed = repetition
            confirmed.newID = newID
            confirmed.isConfirmed = true
            try Self.insert(confirmed, of: id, db)
        }
    }

    /// SQL that selects the retries of one task. Its parameter is the task's ID.
    private static let ofTask = "task = (SELECT number FROM tasks WHERE id = ?) AND type IN \(types)"
    /// One query looks up at most this many IDs.
    private static let maxIDsPerQuery = 1000

    private static func delete(_ repetition: Repetition, of id: String, _ db: Database) throws {
        try db.execute(sql: "DELETE FROM moments WHERE \(ofTask) AND text = ?", arguments: [id, repetition.storedText])
    }

    private static func insert(_ repetition: Repetition, of id: String, _ db: Database) throws {
        let type = repetition.isConfirmed ? confirmedType : unconfirmedType
        try db.cachedStatement(
            sql: """
                INSERT INTO moments (task, number, type, time, worker, text)
                SELECT number, (SELECT coalesce(max(number), 0) + 1 FROM moments WHERE task = tasks.number), ?, ?, ?, ?
                FROM tasks WHERE id = ?
                """
        ).execute(arguments: [type, repetition.time, repetition.who, repetition.storedText, id])
    }

    /// Returns the retries of these tasks by task ID, the newest last.
    package func repetitions(of ids: [String]) async throws -> [String: [Repetition]] {
        guard !ids.isEmpty else { return [:] }
        return try await database.read { db in
            var repetitions: [String: [Repetition]] = [:]
            for start in stride(from: 0, to: ids.count, by: Self.maxIDsPerQuery) {
                let batch = ids[start..<min(start + Self.maxIDsPerQuery, ids.count)]
                let rows = try Row.fetchAll(
                    db,
                    sql: """
                        SELECT t.id, m.text, m.worker, m.time, m.type FROM tasks t JOIN moments m ON m.task = t.number
                        WHERE t.id IN (\(databaseQuestionMarks(count: batch.count))) AND m.type IN \(Self.types)
                        ORDER BY m.number
                        """,
                    arguments: StatementArguments(batch)
                )
                for row in rows {
                    let isConfirmed = row[4] == Self.confirmedType
                    let repetition = Repetition(stored: row[1], who: row[2], time: row[3], isConfirmed: isConfirmed)
                    repetitions[row[0], default: []].append(repetition)
                }
            }
            return repetitions
        }
    }
}

/// A moment's text is `ID` or `ID to QUEUE`. Only a UUID gets a queue, because another ID could contain the separator.
extension Repetition {
    private static let separator = " to "

    fileprivate var storedText: String {
        guard let queue, UUID(uuidString: newID) != nil else { return newID }
        return newID + Self.separator + queue
    }

    fileprivate init(stored text: String, who: String, time: Double, isConfirmed: Bool) {
        self.init(newID: text, who: who, time: time, isConfirmed: isConfirmed)
        let parts = text.split(separator: Self.separator, maxSplits: 1).map(String.init)
        guard parts.count == 2, UUID(uuidString: parts[0]) != nil else { return }
        newID = parts[0]
        queue = parts[1]
    }
}
