import CeleryProtocol
import Foundation
import OrderedCollections

/// One event of a task, as it came, with what a record takes from it; nil for what is no event of a task.
package struct TaskEventReading: Sendable {
    package let id: String
    /// Behind `task-`.
    package let subject: String
    /// Seconds since 1970, by the sender's clock; ours where that can't be.
    package let timestamp: Double
    package let hostname: String?
    package var fields: CeleryMap

    /// A field of events that the monitor derives from the result backend.
    package static let storedMark = "chard_stored"

    package var type: String { "task-\(subject)" }
    package var isSent: Bool { subject == "sent" }
    package var isStored: Bool { fields[Self.storedMark] != nil }

    /// Whether an app sent it with `send_event`. Its fields can mean anything.
    package var isCustom: Bool { !Self.isLifecycle(subject) }

    /// Whether Celery itself sends `task-SUBJECT`.
    package static func isLifecycle(_ subject: String) -> Bool { states[subject] != nil || subject == "cancelled" }

    /// `celery/events/state.py` TASK_EVENT_TO_STATE; any other event is a state of its own.
    package var state: String { Self.states[subject] ?? subject.uppercased() }

    private static let states = [
        "sent": "PENDING", "received": "RECEIVED", "started": "STARTED", "failed": "FAILURE", "retried": "RETRY",
        "succeeded": "SUCCESS", "revoked": "REVOKED", "rejected": "REJECTED",
    ]

    /// - Parameter now: By this machine's clock.
    package init?(_ event: CeleryMap, now: Double) {
        guard let type = event["type"]?.stringValue, type.hasPrefix("task-"), type.utf8.count <= 64,
            let id = event["uuid"]?.stringValue, !id.isEmpty, id.utf8.count <= 255
        else { return nil }
        self.id = id
        subject = String(type.dropFirst("task-".count))
        timestamp = Self.time(event["timestamp"], now: now)
        hostname = event["hostname"]?.stringValue.map { Self.cut($0, to: 255) }
        fields = event
    }

    package func text(_ key: String, to limit: Int = 255) -> String? {
        guard let value = fields[key], !value.isNull else { return nil }
        return Self.cut(value.stringValue ?? PythonRepr.repr(value), to: limit)
    }

    package func traceback(to limit: Int) -> String? {
        text("traceback", to: .max).map { Traceback.shortened($0, to: limit) }
    }

    package func integer(_ key: String) -> Int? { fields[key]?.intValue }

    package func seconds(_ key: String) -> Double? {
        guard let value = fields[key]?.doubleValue, value.isFinite, value >= 0, value < 1e10 else { return nil }
        return value
    }

    /// A Celery worker that does not know a task reports its name only in the exception: `NotRegistered('proj.add')`.
    package static func unregisteredName(in event: CeleryMap) -> String? {
        let (start, end) = ("NotRegistered('", "')")
        // With a traceback, a running task has raised it about another name.
        guard let text = event["exception"]?.stringValue, text.hasPrefix(start), text.hasSuffix(end),
            event["type"]?.stringValue == "task-failed", event["traceback"]?.stringValue == nil
        else { return nil }
        let name = text.dropFirst(start.count).dropLast(end.count)
        return name.isEmpty ? nil : cut(String(name), to: 255)
    }

    /// A clock that is a day ahead is wrong; what it says would stand above everything for ever.
    package static func time(_ value: CeleryValue?, now: Double) -> Double {
        guard let time = value?.doubleValue, time.isFinite, time > 0, time < now + 86_400 else { return now }
        return time
    }

    /// Cut between two characters, with a mark, and without the NUL that would end it for SQLite.
    package static func cut(_ text: String, to limit: Int) -> String {
        let text = text.utf8.contains(0) ? text.replacing("\0", with: "\u{FFFD}") : text
        guard text.utf8.count > limit else { return text }
        var end = text.utf8.index(text.utf8.startIndex, offsetBy: max(0, limit - 3))
        while end > text.startIndex, end.samePosition(in: text.unicodeScalars) == nil {
            end = text.utf8.index(before: end)
        }
        return text[..<end] + "…"
    }
}
