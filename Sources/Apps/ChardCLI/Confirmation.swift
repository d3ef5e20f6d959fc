import ChardPython
import ChardServices
import Foundation

/// A sentence that says what a command has changed. It goes to standard error, because scripts read standard output.
///
/// A command whose standard output is such a sentence needs none.
enum Confirmation {
    /// Celery's `--quiet`, which is accepted with `-A`.
    private static var isQuiet: Bool {
        guard PythonApp.current != nil else { return false }
        let variable = ProcessInfo.processInfo.environment["CELERY_QUIET"] ?? ""
        return ["1", "true", "t", "yes", "y", "on"].contains(variable.lowercased())
            || CommandLine.arguments.prefix { $0 != "--" }.contains { ["-q", "--quiet"].contains($0) }
    }

    /// - Parameter sentence: Must not contain task arguments or stored data, which may be secret.
    static func show(_ sentence: String) {
        if !isQuiet { StandardError.write(sentence.withAppInHints) }
    }
}

extension JSONOption {
    /// Shows nothing with `--json`, where the document says what happened.
    func confirm(_ sentence: String) {
        if !json { Confirmation.show(sentence) }
    }
}
