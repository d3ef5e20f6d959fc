import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import GRDB
import OrderedCollections

/// Remembers what Chard's workers report beside Celery's events, as moments: options and silent ends.
extension History {
    /// The moments that a batch of events adds to its tasks.
    struct ReportBatch {
        private struct Moment {
            var taskID: String
            var type: String
            var time: Double
            var text: String
        }

        private let moments: [Moment]

        init(_ events: [CeleryMap], now: Double) {
            moments = events.compactMap { event in
                guard let type = event["type"]?.stringValue, let text = Self.text(type, event),
                    let id = event["uuid"]?.stringValue
                else { return nil }
                let time = TaskEventReading.time(event["timestamp"], now: now)
                return Moment(taskID: id, type: type, time: time, text: text)
            }
        }

        /// The text to store for an event, or nil if the event is not one of those that this batch records.
        private static func text(_ type: String, _ event: CeleryMap) -> String? {
            switch type {
            case MessageOptions.eventType: MessageOptions(event).json
            case SilentEnd.eventType: "It raised Ignore, or was replaced."
            default: nil
            }
        }

        var isEmpty: Bool { moments.isEmpty }

        /// Stores the moments. Their tasks must have been written first.
        func write(to db: Database) throws {
            for moment in moments {
                // Each run has its own end, and only the last one matters.
                if moment.type == SilentEnd.eventType {
                    try db.cachedStatement(
                        sql: "DELETE FROM moments WHERE task = (SELECT number FROM tasks WHERE id = ?) AND type = ?"
                    ).execute(arguments: [moment.taskID, moment.type])
                }
                try db.cachedStatement(
                    sql: """
                        INSERT INTO moments (task, number, type, time, text)
                        SELECT number, (SELECT coalesce(max(number), 0) + 1 FROM moments WHERE task = tasks.number),
                          :type, :time, :text
                        FROM tasks
                        WHERE id = :id AND NOT EXISTS (SELECT 1 FROM moments WHERE task = tasks.number AND type = :type)
                        """
                ).execute(arguments: [
                    "type": moment.type,
                    "time": moment.time,
                    "text": moment.text,
                    "id": moment.taskID,
                ])
            }
        }
    }
}
