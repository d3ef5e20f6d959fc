import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import GRDB
import OrderedCollections

/// Remembers what Chard's workers report beside Celery's events, as moments: masked arguments, options and silent ends.
extension History {
    struct MaskBatch {
        private let marks: [(task: String, type: String, time: Double, text: String)]

        init(_ events: [CeleryMap], now: Double) {
            marks = events.compactMap { event in
                guard let type = event["type"]?.stringValue, let text = Self.text(type, event),
                    let id = event["uuid"]?.stringValue
                else { return nil }
                return (id, type, TaskEventReading.time(event["timestamp"], now: now), text)
            }
        }

        private static func text(_ type: String, _ event: CeleryMap) -> String? {
            switch type {
            case MessageOptions.eventType: MessageOptions(event).json
            case MaskedArguments.eventType: "The sender set its own argsrepr or kwargsrepr."
            case SilentEnd.eventType: "It raised Ignore, or was replaced."
            default: nil
            }
        }

        var isEmpty: Bool { marks.isEmpty }

        /// Call it after the tasks are written.
        func write(to db: Database) throws {
            for (task, type, time, text) in marks {
                // Each run has its own end, and only the last one matters.
                if type == SilentEnd.eventType {
                    try db.cachedStatement(
                        sql: "DELETE FROM moments WHERE task = (SELECT number FROM tasks WHERE id = ?) AND type = ?"
                    ).execute(arguments: [task, type])
                }
                try db.cachedStatement(
                    sql: """
                        INSERT INTO moments (task, number, type, time, text)
                        SELECT number, (SELECT coalesce(max(number), 0) + 1 FROM moments WHERE task = tasks.number),
                          :type, :time, :text
                        FROM tasks
                        WHERE id = :id AND NOT EXISTS (SELECT 1 FROM moments WHERE task = tasks.number AND type = :type)
                        """
                ).execute(arguments: ["type": type, "time": time, "text": text, "id": task])
            }
        }
    }
}
