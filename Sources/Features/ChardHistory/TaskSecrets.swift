import CeleryProtocol
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Remembers the values of recent tasks' redacted arguments, in memory only, to remove them from those tasks' output.
package final class TaskSecrets: Sendable {
    static let argumentKeys = ["args", "kwargs"]
    /// Custom events can nest their progress in the last two.
    private static let outputKeys =
        ["result", "exception", "traceback"] + TaskProgress.labelKeys + ["progress", "meta"]
    private static let envelopeKeys: Set = ["type", "uuid", "hostname", "timestamp", "utcoffset", "pid", "clock"]
    /// Bytes of an event's output that are kept in memory until its task's arguments are known.
    private static let maxWithheld = 16_384

    /// When `young` is full, it replaces `old`.
    private struct Generations {
        var young: [String: SecretValues] = [:]
        var old: [String: SecretValues] = [:]
        var youngBytes = 0

        /// Hashes of the IDs of tasks that have no secret arguments.
        var plain: (young: Set<Int>, old: Set<Int>) = ([], [])

        subscript(id: String) -> SecretValues? { young[id] ?? old[id] }
    }

    private let known = Mutex(Generations())
    private let withheld = Mutex<[CeleryMap]>([])
    private let maxBytes: Int

    package init(maxBytes: Int = 32 << 20) { self.maxBytes = maxBytes }

    /// Nil if the task's arguments are unknown.
    package subscript(id: String) -> SecretValues? {
        let hash = id.hashValue
        return known.withLock {
            $0[id] ?? ($0.plain.young.contains(hash) || $0.plain.old.contains(hash) ? SecretValues() : nil)
        }
    }

    /// The tasks with output in these events whose arguments are unknown.
    package func unknown(in events: [CeleryMap]) -> Set<String> {
        let withOutput = events.lazy.filter { event in Self.outputKeys.contains { event[$0] != nil } }
        return Set(withOutput.compactMap { $0["uuid"]?.stringValue }.filter { self[$0] == nil })
    }

    /// The recently withheld events whose tasks' arguments have become known since, without their secrets.
    package func released(by redaction: Redaction) -> [CeleryMap] {
        let events = withheld.withLock { events in
            let split = events.partition { self[$0["uuid"]?.stringValue ?? ""] != nil }
            defer { events.removeSubrange(split...) }
            return Array(events[split...])
        }
        // A retry can have other secrets than the attempt that raised this.
        let safe = events.filter {
            $0["type"] != "task-retried" || self[$0["uuid"]?.stringValue ?? ""]?.isEmpty == true
        }
        return removed(from: safe, by: redaction, maxText: Self.maxWithheld)
    }

    /// Removes all data from the event's output, if its task's arguments are unknown.
    package func withholding(_ event: CeleryMap) -> CeleryMap {
        guard let id = event["uuid"]?.stringValue, self[id] == nil else { return event }
        let size = TaskRecord.outputs.keys.reduce(0) { $0 + (event[$1]?.stringValue?.utf8.count ?? 0) }
        if (1...Self.maxWithheld).contains(size) {
            withheld.withLock {
                if $0.count >= 2000 { $0.removeFirst(1000) }
                $0.append(event)
            }
        }
        var event = event
        for key in Self.outputKeys {
            if let text = event[key]?.stringValue { event[key] = .string(Redaction.withheld(text, key)) }
            if let map = event[key]?.mapValue { event[key] = .map(map.filter { $0.value.doubleValue != nil }) }
        }
        return event
    }

    /// Redacts the arguments in the events, and removes their values from all texts of the same task.
    package func removed(from events: [CeleryMap], by redaction: Redaction, maxText: Int) -> [CeleryMap] {
        var events = events
        // Arguments first, because a batch can have a task's events in any order.
        for index in events.indices {
            var found = events[index]["type"] == "task-received" ? SecretValues() : nil
            for key in Self.argumentKeys {
                guard case .string(let text) = events[index][key] else { continue }
                found = found ?? SecretValues()
                let parameters = key == "args" ? redaction.parameters(in: events[index]) : []
                guard let (shown, secrets) = redaction.split(Self.bounded(text, key, maxText: maxText), parameters)
                else { continue }
                events[index][key] = .string(shown)
                found?.add(secrets)
            }
            if let found, let id = events[index]["uuid"]?.stringValue { remember(found, of: id) }
        }
        for index in events.indices {
            for key in ["exception", "traceback", "message"] {
                guard case .string(let text) = events[index][key] else { continue }
                if let shown = withoutSecrets(ofMemberIn: text, redaction) { events[index][key] = .string(shown) }
            }
        }
        guard known.withLock({ !$0.young.isEmpty }) else { return events }
        for index in events.indices {
            guard let id = events[index]["uuid"]?.stringValue, let secrets = self[id], !secrets.isEmpty else {
                continue
            }
            for key in Self.userKeys(of: events[index]) {
                if events[index][key]?.stringValue == nil {
                    events[index][key] = events[index][key].map(redaction.hiding(secrets).value)
                }
                guard case .string(let text) = events[index][key] else { continue }
                // By name first: a value such as "password" would remove the names.
                events[index][key] = .string(redaction.hiding(secrets).text(Self.bounded(text, key, maxText: maxText)))
            }
        }
        return events
    }

    /// Any field of an app's own event can have its data.
    private static func userKeys(of event: CeleryMap) -> [String] {
        let type = event["type"]?.stringValue ?? ""
        let isCustom = type.hasPrefix("task-") && !TaskEventReading.isLifecycle(String(type.dropFirst("task-".count)))
        return isCustom ? event.keys.filter { !envelopeKeys.contains($0) } : argumentKeys + outputKeys
    }

    /// A chord's error quotes that of a member, and is logged by whichever member ends last. Nil for other texts.
    private func withoutSecrets(ofMemberIn text: String, _ redaction: Redaction) -> String? {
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

    /// - Parameter secrets: Empty for a task that has none.
    package func remember(_ secrets: SecretValues, of id: String) {
        guard id.utf8.count <= 255 else { return }
        let hash = id.hashValue
        known.withLock { known in
            if secrets.isEmpty {
                if known.plain.young.count >= 200_000 { known.plain = ([], known.plain.young) }
                if known[id] == nil { known.plain.young.insert(hash) }
                return
            }
            known.plain.young.remove(hash)
            known.plain.old.remove(hash)
            var all = secrets
            if let earlier = known[id] { all.add(earlier) }
            if known.youngBytes >= maxBytes / 2 { known = Generations(old: known.young, plain: known.plain) }
            let replaced = known.young.updateValue(all, forKey: id)
            known.youngBytes += all.size - (replaced?.size ?? -(id.utf8.count + 128))
        }
    }
}
