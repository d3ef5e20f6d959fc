import CeleryProtocol
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Remembers the values of recent tasks' redacted arguments, in memory only, to remove them from those tasks' output.
package final class TaskSecrets: Sendable {
    static let argumentKeys = ["args", "kwargs"]
    private static let textKeys = argumentKeys + ["result", "exception", "traceback", "message"]

    /// When `young` is full, it replaces `old`.
    private struct Generations {
        var young: [String: SecretValues] = [:]
        var old: [String: SecretValues] = [:]
        var youngBytes = 0

        subscript(id: String) -> SecretValues? { young[id] ?? old[id] }
    }

    private let known = Mutex(Generations())
    private let maxBytes: Int

    package init(maxBytes: Int = 32 << 20) { self.maxBytes = maxBytes }

    package subscript(id: String) -> SecretValues? { known.withLock { $0[id] } }

    /// Redacts the arguments in the events, and removes their values from all texts of the same task.
    package func removed(from events: [CeleryMap], by redaction: Redaction, maxText: Int) -> [CeleryMap] {
        var events = events
        // More than the history keeps, so that it does not keep the first half of a secret.
        let limit = maxText &* 4
        // Arguments first, because a batch can have a task's events in any order.
        for index in events.indices {
            for key in Self.argumentKeys {
                guard case .string(let text) = events[index][key],
                    let (shown, secrets) = redaction.split(TaskEventReading.cut(text, to: limit))
                else { continue }
                events[index][key] = .string(shown)
                if let id = events[index]["uuid"]?.stringValue { remember(secrets, of: id) }
            }
        }
        guard known.withLock({ !$0.young.isEmpty }) else { return events }
        for index in events.indices {
            guard let id = events[index]["uuid"]?.stringValue, let secrets = self[id] else { continue }
            for key in Self.textKeys {
                guard case .string(let text) = events[index][key] else { continue }
                // By name first: a value such as "password" would remove the names.
                events[index][key] = .string(redaction.hiding(secrets).text(TaskEventReading.cut(text, to: limit)))
            }
        }
        return events
    }

    private func remember(_ secrets: SecretValues, of id: String) {
        guard !secrets.isEmpty, id.utf8.count <= 255 else { return }
        known.withLock { known in
            var all = secrets
            if let earlier = known[id] { all.add(earlier) }
            if known.youngBytes >= maxBytes / 2 { known = Generations(old: known.young) }
            let replaced = known.young.updateValue(all, forKey: id)
            known.youngBytes += all.size - (replaced?.size ?? -(id.utf8.count + 128))
        }
    }
}
