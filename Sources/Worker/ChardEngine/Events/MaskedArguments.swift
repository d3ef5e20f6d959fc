package import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// Detects a custom `argsrepr` or `kwargsrepr`. Events contain only those texts, so a monitor that retried the task from
/// its events would send the placeholders as arguments.
package enum MaskedArguments {
    /// Not `task-…`, which Celery's monitors would take for a state.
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

    /// Ignores the order of keys, which YAML changes.
    private static func isSame(_ one: CeleryValue, _ other: CeleryValue) -> Bool {
        switch (one, other) {
        case (.array(let one), .array(let other)): one.elementsEqual(other, by: isSame)
        case (.map(let one), .map(let other)):
            one.count == other.count && one.allSatisfy { key, value in other[key].map { isSame(value, $0) } ?? false }
        default: one == other
        }
    }
}

extension EventSink {
    /// Only for tasks that did not succeed, because it parses the body.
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
