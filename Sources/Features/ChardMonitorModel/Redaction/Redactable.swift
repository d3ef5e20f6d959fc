import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardStores

/// A record with user data. Its rule is written once, here, for every page, route, command and alert that shows it.
package protocol Redactable {
    /// Returns a copy without secrets.
    func redacted(_ redaction: Redaction) -> Self
}

extension Array: Redactable where Element: Redactable {
    package func redacted(_ redaction: Redaction) -> Self { map { $0.redacted(redaction) } }
}

extension Pause: Redactable {
    package func redacted(_ redaction: Redaction) -> Pause {
        var shown = self
        for (name, value) in arguments { shown.arguments[name] = redaction.key(value, named: name) }
        shown.reason = redaction.text(reason)
        return shown
    }
}

extension FlowControl.Line: Redactable {
    package func redacted(_ redaction: Redaction) -> Self {
        var shown = self
        shown.key = redaction.key(key)
        return shown
    }
}

extension FlowControl.UniqueClaim: Redactable {
    package func redacted(_ redaction: Redaction) -> Self {
        var shown = self
        shown.key = redaction.key(key)
        return shown
    }
}

extension HeldCounts: Redactable {
    package func redacted(_ redaction: Redaction) -> HeldCounts {
        var shown = self
        for index in pauses.indices { shown.pauses[index].pause = pauses[index].pause.redacted(redaction) }
        for index in lines.indices { shown.lines[index].key = redaction.key(lines[index].key) }
        return shown
    }
}

extension DoubtfulStep: Redactable {
    package func redacted(_ redaction: Redaction) -> DoubtfulStep {
        var shown = self
        shown.name = redaction.text(name)
        shown.tenant = redaction.text(tenant)
        return shown
    }
}

extension BeatListing: Redactable {
    package func redacted(_ redaction: Redaction) -> BeatListing {
        var shown = self
        for (index, row) in rows.enumerated() {
            shown.rows[index].entry.args = redaction.arguments(row.entry.args, of: row.entry.task)
            shown.rows[index].entry.kwargs = redaction.map(row.entry.kwargs)
        }
        return shown
    }
}

extension Redaction {
    /// Redacts a dictionary, such as a task's keyword arguments.
    package func map(_ map: CeleryMap) -> CeleryMap { value(.map(map)).mapValue ?? [:] }

    /// Redacts the value of an argument or a header with this name.
    package func value(_ value: CeleryValue, named name: String) -> CeleryValue {
        isSecret(name.utf8) ? .string(Self.mark) : self.value(value)
    }

    /// Redacts a worker's reply to a control command. Only replies that list tasks have arguments. In others, a key may
    /// be a task's name.
    package func reply(_ reply: CeleryValue, to command: String) -> CeleryValue {
        ["active", "reserved", "scheduled", "query_task"].contains(command) ? value(reply) : reply
    }
}
