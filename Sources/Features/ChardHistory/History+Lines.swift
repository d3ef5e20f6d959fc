import CeleryProtocol
import ChardCrypto
import ChardMonitorModel
import Foundation
import GRDB
import OrderedCollections

/// A task's log line, as Chard's workers report it.
package struct LogLine: Sendable, Hashable {
    /// The number of earlier attempts.
    package var attempt: Int
    /// Seconds since 1970.
    package var time: Double
    /// Celery's name: INFO, WARNING, …
    package var level: String
    package var text: String
}

extension History {
    /// The number of lines that the history keeps in total.
    private static let maxLines = 1_000_000
    /// The number of lines that are read for one task.
    private static let maxLinesPerTask = 2000

    /// The log lines in a batch of events.
    struct LineBatch {
        fileprivate let lines: [(task: String, line: LogLine)]

        init(_ events: [CeleryMap], now: Double, redact: Redact) {
            lines = events.compactMap { event in
                guard event["type"] == "log-line", let id = event["uuid"]?.stringValue,
                    (1...255).contains(id.utf8.count),
                    let text = event["message"]?.stringValue
                else { return nil }
                let line = LogLine(
                    attempt: event["attempt"]?.intValue ?? 0,
                    time: TaskEventReading.time(event["timestamp"], now: now),
                    level: TaskEventReading.cut(event["level"]?.stringValue ?? "", to: 20),
                    text: redact(TaskEventReading.cut(text, to: 4000))
                )
                return (id, line)
            }
        }

        var isEmpty: Bool { lines.isEmpty }

        func write(to db: Database, keys: KeyRing?) throws {
            let insert = try db.cachedStatement(
                sql: "INSERT INTO lines (task, attempt, time, level, text) VALUES (?, ?, ?, ?, ?)"
            )
            let index = try db.cachedStatement(sql: "INSERT INTO line_words(rowid, text) VALUES (?, ?)")
            for (task, line) in lines {
                let text = keys?.encrypt(line.text) ?? line.text
                try insert.execute(arguments: [task, line.attempt, line.time, line.level, text])
                if !Ciphertext.matches(text.utf8) { try index.execute(arguments: [db.lastInsertedRowID, text]) }
            }
        }
    }

    /// A task's log lines, in order.
    package func lines(of id: String) async throws -> [LogLine] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: "SELECT attempt, time, level, text FROM lines WHERE task = ? ORDER BY time, number LIMIT ?",
                arguments: [id, Self.maxLinesPerTask]
            ).map { LogLine(attempt: $0[0], time: $0[1], level: $0[2], text: Ciphertext.revealed($0[3])) }
        }
    }

    /// Deletes the oldest lines over the limit.
    static func pruneLines(_ db: Database) throws {
        try deleteLines(db, where: "number <= (SELECT max(number) FROM lines) - ?", maxLines)
    }

    /// Deletes the lines of these tasks.
    static func deleteLines(of tasks: [String], _ db: Database) throws {
        let ids = String(decoding: try JSONEncoder().encode(tasks), as: UTF8.self)
        try deleteLines(db, where: "task IN (SELECT value FROM json_each(?))", ids)
    }

    /// Deletes lines from their table and from the full-text index.
    ///
    /// - Parameter condition: SQL with one parameter, which is bound to `argument`.
    private static func deleteLines(
        _ db: Database,
        where condition: String,
        _ argument: any DatabaseValueConvertible
    ) throws {
        // Check first, because a statement that can delete several rows makes every full-text index flush its pending
        // changes.
        let anyMatch = try db.cachedStatement(sql: "SELECT 1 FROM lines WHERE \(condition) LIMIT 1")
        guard try Bool.fetchOne(anyMatch, arguments: [argument]) == true else { return }
        for sql in [
            "INSERT INTO line_words(line_words, rowid, text) SELECT 'delete', number, text FROM lines WHERE \(condition)"
                + " AND text NOT GLOB '\(Ciphertext.prefix)*'",
            "DELETE FROM lines WHERE \(condition)",
        ] {
            try db.cachedStatement(sql: sql).execute(arguments: [argument])
        }
    }
}
