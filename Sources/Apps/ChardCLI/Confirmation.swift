import ChardPython
import ChardServices
import Foundation

/// A sentence that says what a command has changed. It goes to standard error, because scripts read standard output.
///
/// A command whose standard output is such a sentence needs none.
enum Confirmation {
    /// Whether Celery's `--quiet` or `CELERY_QUIET` is set. Chard accepts them with `-A`.
    private static var isQuiet: Bool {
        guard PythonApp.current != nil else { return false }

        let variable = ProcessInfo.processInfo.environment["CELERY_QUIET"] ?? ""
        if ["1", "true", "t", "yes", "y", "on"].contains(variable.lowercased()) { return true }

        let arguments = CommandLine.arguments.prefix { $0 != "--" }
        return arguments.contains("-q") || arguments.contains("--quiet")
    }

    /// Shows a sentence. It must not contain task arguments or stored data, which may be secret.
    static func show(_ sentence: String) {
        if !isQuiet { StandardError.write(sentence.withAppInHints) }
    }
}

extension JSONOption {
    /// Shows a confirmation, except with `--json`, where the document says what happened.
    func confirm(_ sentence: String) {
        if !json { Confirmation.show(sentence) }
    }
}
