import ChardMonitorModel
import GRDB

/// What is known of workers across restarts of the monitor.
package struct WorkerTable: Sendable {
    package struct Entry: Sendable, Hashable {
        package var name: String
        /// Seconds since 1970.
        package var heard: Double
        package var pid: Int?
        package var software: String?
        /// It said goodbye.
        package var isOffline = false
        package var counts = EventCounts()

        package init(name: String, heard: Double, pid: Int?, software: String?) {
            (self.name, self.heard, self.pid, self.software) = (name, heard, pid, software)
        }
    }

    /// As many as Celery keeps (`State.max_workers_in_memory`).
    package static let maxWorkers = 5000
    private static let columns = ["received", "started", "succeeded", "failed", "retried", "revoked", "rejected"]

    package static func add(_ counts: [String: EventCounts], to db: Database) throws {
        for (name, more) in counts {
            try db.cachedStatement(
                sql: """
                    INSERT INTO workers (name, heard, \(columns.joined(separator: ", "))) VALUES (?, 0, ?, ?, ?, ?, ?, ?, ?)
                    ON CONFLICT (name) DO UPDATE SET \(columns.map { "\($0) = \($0) + excluded.\($0)" }.joined(separator: ", "))
                    """
            ).execute(
                arguments: [
                    name, more.received, more.started, more.succeeded, more.failed, more.retried, more.revoked,
                    more.rejected,
                ]
            )
        }
    }

    static func entries(_ db: Database) throws -> [Entry] {
        try Row.fetchAll(db, sql: "SELECT * FROM workers ORDER BY heard DESC LIMIT \(maxWorkers)").map { row in
            var entry = Entry(name: row["name"], heard: row["heard"], pid: row["pid"], software: row["software"])
            entry.isOffline = row["offline"]
            for column in columns {
                if let path = EventCounts.path(column) { entry.counts[keyPath: path] = row[column] }
            }
            return entry
        }
    }

    static func remember(_ entries: [Entry], in db: Database) throws {
        for entry in entries {
            try db.cachedStatement(
                sql: """
                    INSERT INTO workers (name, heard, pid, software, offline) VALUES (?, ?, ?, ?, ?)
                    ON CONFLICT (name) DO UPDATE SET heard = excluded.heard, pid = excluded.pid,
                    software = excluded.software, offline = excluded.offline
                    """
            ).execute(arguments: [entry.name, entry.heard, entry.pid, entry.software, entry.isOffline])
        }
    }

    static func forget(_ names: [String], in db: Database) throws {
        for name in names { try db.execute(sql: "DELETE FROM workers WHERE name = ?", arguments: [name]) }
    }
}

extension History {
    /// Since the history begins.
    package func counts() async throws -> [String: EventCounts] {
        Dictionary(try await knownWorkers().map { ($0.name, $0.counts) }, uniquingKeysWith: { $1 })
    }

    /// The newest first.
    package func knownWorkers() async throws -> [WorkerTable.Entry] { try await database.read(WorkerTable.entries) }

    package func remember(_ workers: [WorkerTable.Entry]) async throws {
        guard !workers.isEmpty else { return }
        _ = try await write("saving workers") { try WorkerTable.remember(workers, in: $0) }
    }

    package func forget(_ workers: [String]) async throws {
        guard !workers.isEmpty else { return }
        _ = try await write("removing workers") { try WorkerTable.forget(workers, in: $0) }
    }
}
