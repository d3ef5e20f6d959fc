package import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// Detects a custom `argsrepr` or `kwargsrepr`. Events contain only those texts, so a monitor that retried the task
/// from its events would send the placeholders as arguments.
package enum MaskedArguments {
    /// The event's type. It is outside the group `task`, because Celery's monitors take any `task-…` event for a state.
    package static let eventType = "arguments-masked"

    /// Whether the texts can be read as arguments, and differ from the real ones.
    package static func differ(
        args: String,
        kwargs: String,
        from real: @autoclosure () -> (args: [CeleryValue], kwargs: CeleryMap)?
    ) -> Bool {
        guard let args = try? PythonReprReader.arguments(args), let kwargs = try? PythonReprReader.keywords(kwargs)
        else { return false }
        guard let real = real() else { return true }
        return !isSame(.array(args), .array(real.args)) || !isSame(.map(kwargs), .map(real.kwargs))
    }

    /// Compares two values, ignoring the order of keys, which YAML changes.
    private static func isSame(_ one: CeleryValue, _ other: CeleryValue) -> Bool {
        switch (one, other) {
        case (.array(let one), .array(let other)):
            return one.elementsEqual(other, by: isSame)
        case (.map(let one), .map(let other)):
            guard one.count == other.count else { return false }
            return one.allSatisfy { key, value in
                guard let otherValue = other[key] else { return false }
                return isSame(value, otherValue)
            }
        default:
            return one == other
        }
    }
}

extension EventSink {
    /// Emits the events that the monitor needs to retry a task. Call it only for tasks that did not succeed, because it
    /// parses the body.
    func reportForRetry(_ message: TaskMessage, run: TaskRun? = nil) {
        reportOptions(of: message, run: run)
        guard isEnabled, !message.isOpaque,
            MaskedArguments.differ(
                args: Ciphertext.revealed(message.argsRepr),
                kwargs: Ciphertext.revealed(message.kwargsRepr),
                from: try? message.body.values()
            )
        else { return }
        add(MaskedArguments.eventType, ["uuid": .string(message.id)])
    }
}
