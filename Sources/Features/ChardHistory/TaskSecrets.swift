import CeleryProtocol
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Remembers the values of recent tasks' redacted arguments, in memory only, to remove them from those tasks' output.
package final class TaskSecrets: Sendable {
    static let argumentKeys = ["args", "kwargs"]
    /// The fields of an event that hold a task's output. Custom events can nest their progress in the last two.
    private static let outputKeys =
        ["result", "exception", "traceback"] + TaskProgress.labelKeys + ["progress", "meta"]
    /// The fields that never hold a task's data.
    private static let envelopeKeys: Set = ["type", "uuid", "hostname", "timestamp", "utcoffset", "pid", "clock"]
    /// Bytes of an event's output that are kept in memory until its task's arguments are known.
    private static let maxWithheld = 16_384
    /// When this many events are withheld, the older half is dropped.
    private static let maxWithheldEvents = 2000
    /// Longer task IDs are not remembered.
    private static let maxIDBytes = 255

    private let store: Mutex<SecretStore>
    /// The original events whose output was withheld, until their tasks' arguments are known.
    private let withheld = Mutex<[CeleryMap]>([])

    package init(maxBytes: Int = 32 << 20) { store = Mutex(SecretStore(maxBytes: maxBytes)) }

    /// The secrets of a task, or nil if its arguments are unknown.
    package subscript(id: String) -> SecretValues? {
        let key = SecretStore.Key(id)
        return store.withLock { $0[key] }
    }

    /// The secrets of an event's task, or nil if its arguments are unknown.
    private func secrets(of event: CeleryMap) -> SecretValues? { self[event["uuid"]?.stringValue ?? ""] }

    /// The tasks with output in these events whose arguments are unknown.
    package func unknown(in events: [CeleryMap]) -> Set<String> {
        let withOutput = events.lazy.filter { event in Self.outputKeys.contains { event[$0] != nil } }
        return Set(withOutput.compactMap { $0["uuid"]?.stringValue }.filter { self[$0] == nil })
    }

    /// Takes out the withheld events whose tasks' arguments have become known, and returns them without their secrets.
    package func released(by redaction: Redaction) -> [CeleryMap] {
        let events = withheld.withLock { events in
            let split = events.partition { secrets(of: $0) != nil }
            defer { events.removeSubrange(split...) }
            return Array(events[split...])
        }
        // A retry can have other secrets than the attempt whose exception a `task-retried` event quotes.
        let safe = events.filter { event in
            guard event["type"] == "task-retried" else { return true }
            return secrets(of: event)?.isEmpty ?? false
        }
        return removed(from: safe, by: redaction, maxText: Self.maxWithheld)
    }

    /// Removes all data from the event's output, if its task's arguments are unknown. The original is kept for
    /// `released(by:)`.
    package func withholding(_ event: CeleryMap) -> CeleryMap {
        guard let id = event["uuid"]?.stringValue, self[id] == nil else { return event }
        keepForRelease(event)

        var event = event
        for key in Self.outputKeys {
            if let text = event[key]?.stringValue { event[key] = .string(Redaction.withheld(text, key)) }
            if let map = event[key]?.mapValue { event[key] = .map(map.filter { $0.value.doubleValue != nil }) }
        }
        return event
    }

    /// Keeps an event in memory, unless its output is empty or too large.
    private func keepForRelease(_ event: CeleryMap) {
        let size = TaskRecord.outputs.keys.reduce(0) { size, key in size + (event[key]?.stringValue?.utf8.count ?? 0) }
        if (1...Self.maxWithheld).contains(size) {
            withheld.withLock { events in
                if events.count >= Self.maxWithheldEvents { events.removeFirst(Self.maxWithheldEvents / 2) }
                events.append(event)
            }
        }
    }

    /// Redacts the arguments in the events, and removes their values from all texts of the same task.
    package func removed(from events: [CeleryMap], by redaction: Redaction, maxText: Int) -> [CeleryMap] {
        var events = events
        // All arguments come first, because a batch can have a task's events in any order.
        for index in events.indices { redactArguments(in: &events[index], by: redaction, maxText: maxText) }
        for index in events.indices { redactChordErrors(in: &events[index], by: redaction) }

        guard store.withLock({ $0.hasSecrets }) else { return events }
        for index in events.indices { removeSecrets(from: &events[index], by: redaction, maxText: maxText) }
        return events
    }

    /// Redacts an event's arguments, and remembers the values that were removed.
    private func redactArguments(in event: inout CeleryMap, by redaction: Redaction, maxText: Int) {
        var taskSecrets = event["type"] == "task-received" ? SecretValues() : nil
        for key in Self.argumentKeys {
            guard case .string(let text) = event[key] else { continue }
            taskSecrets = taskSecrets ?? SecretValues()
            let parameters = key == "args" ? redaction.parameters(in: event) : []
            let bounded = Self.bounded(text, key, maxText: maxText)
            guard let (shown, secrets) = redaction.split(bounded, parameters) else { continue }
            event[key] = .string(shown)
            taskSecrets?.add(secrets)
        }
        if let taskSecrets, let id = event["uuid"]?.stringValue { remember(taskSecrets, of: id) }
    }

    private func redactChordErrors(in event: inout CeleryMap, by redaction: Redaction) {
        for key in ["exception", "traceback", "message"] {
            guard case .string(let text) = event[key] else { continue }
            if let shown = withoutSecrets(ofMemberIn: text, by: redaction) { event[key] = .string(shown) }
        }
    }

    /// Removes the remembered secrets of the event's task from all fields that can have its data.
    private func removeSecrets(from event: inout CeleryMap, by redaction: Redaction, maxText: Int) {
        guard let id = event["uuid"]?.stringValue, let secrets = self[id], !secrets.isEmpty else { return }
        for key in Self.userKeys(of: event) {
            if event[key]?.stringValue == nil {
                event[key] = event[key].map(redaction.hiding(secrets).value)
            }
            guard case .string(let text) = event[key] else { continue }
            // `text` redacts by name before it redacts by value, because a value such as "password" would remove the
            // names.
            event[key] = .string(redaction.hiding(secrets).text(Self.bounded(text, key, maxText: maxText)))
        }
    }

    /// The fields that can have the task's data. In an app's own event, that is any field outside the envelope.
    private static func userKeys(of event: CeleryMap) -> [String] {
        let type = event["type"]?.stringValue ?? ""
        let isCustom = type.hasPrefix("task-") && !TaskEventReading.isLifecycle(String(type.dropFirst("task-".count)))
        return isCustom ? event.keys.filter { !envelopeKeys.contains($0) } : argumentKeys + outputKeys
    }

    /// Removes a member's secrets from a chord's error, which quotes the member's error and is logged by whichever
    /// member ends last. Returns nil for other texts.
    private func withoutSecrets(ofMemberIn text: String, by redaction: Redaction) -> String? {
        guard redaction.isEnabled, let (member, end) = ChordErrorText.member(in: text) else { return nil }
        return self[member].map { redaction.hiding($0).text(text) } ?? text[..<end] + Redaction.mark
    }

    /// The part of an event's field that is redacted. It is more than the history keeps, so that the history does not
    /// keep half of a secret.
    static func bounded(_ text: String, _ key: String, maxText: Int) -> String {
        key == "traceback"
            ? Traceback.shortened(text, to: max(Traceback.maxRedacted, maxText &* 4))
            : TaskEventReading.cut(text, to: maxText &* 4)
    }

    /// Adds to the secrets of a task.
    ///
    /// - Parameter secrets: An empty value records that the task has none.
    package func remember(_ secrets: SecretValues, of id: String) {
        guard id.utf8.count <= Self.maxIDBytes else { return }
        let key = SecretStore.Key(id)
        store.withLock { $0.add(secrets, for: key) }
    }
}
