import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import GRDB
import OrderedCollections

/// Remembers the tasks whose events do not show their real arguments, as a moment of each.
extension History {
    struct MaskBatch {
        private let marks: [(task: String, time: Double)]

        init(_ events: [CeleryMap], now: Double) {
            marks = events.compactMap { event in
                guard event["type"]?.stringValue == MaskedArguments.eventType, let id = event["uuid"]?.stringValue
                else { return nil }
                return (id, TaskEventReading.time(event["timestamp"], now: now))
            }
        }

        var isEmpty: Bool { marks.isEmpty }

        /// Call it after the tasks are written.
        func write(to db: Database) throws {
            for (task, time) in marks {
                try db.cachedStatement(
                    sql: """
                        INSERT INTO moments (task, number, type, time, text)
                        SELECT number, (SELECT coalesce(max(number), 0) + 1 FROM moments WHERE task = tasks.number),
                          :type, :time, 'The sender set its own argsrepr or kwargsrepr.'
                        FROM tasks
                        WHERE id = :id AND NOT EXISTS (SELECT 1 FROM moments WHERE task = tasks.number AND type = :type)
                        """
                ).execute(arguments: ["type": MaskedArguments.eventType, "time": time, "id": task])
            }
        }
    }

    package func hasMaskedArguments(_ id: String) async throws -> Bool {
        try await database.read { db in
            try Bool.fetchOne(
                db,
                sql: "SELECT 1 FROM moments WHERE task = (SELECT number FROM tasks WHERE id = ?) AND type = ?",
                arguments: [id, MaskedArguments.eventType]
            ) ?? false
        }
    }
}
