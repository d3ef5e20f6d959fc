import ChardSettings
import Logging

/// Watches queues.yaml for changes, for example in a mounted ConfigMap.
package struct SettingsChanges: Sendable {
    private let path: String
    /// The text with which the program has started.
    private let original: String
    private let check: WorkerConfiguration.Check
    /// Whether a valid change restarts the program.
    private let reloads: Bool
    private let logger: Logger

    /// Returns nil if the settings did not come from a regular file.
    package init?(_ configuration: WorkerConfiguration, logger: Logger) {
        guard let source = configuration.source, let text = source.text, let check = configuration.check,
            SettingsFile.isRegular(source.path)
        else { return nil }
        path = source.path
        original = text
        reloads = configuration.reloads
        self.check = check
        self.logger = logger
    }

    /// Waits for a change that the program should restart to apply, and logs every change meanwhile.
    ///
    /// - Returns: True if the program should restart, and false if the task is cancelled.
    package func next() async -> Bool {
        var reported = original
        while (try? await Task.sleep(for: .seconds(reloads ? 2 : 5))) != nil {
            guard let text = current, text != reported else { continue }
            // The writer may not have finished, so the text must stay the same for a moment.
            guard (try? await Task.sleep(for: .milliseconds(500))) != nil, current == text else { continue }

            reported = text
            if text == original {
                logger.notice("\(path) matches the running settings again")
            } else if let problem = problem(of: text) {
                let message =
                    "\(path) has changed but is not valid, so the previous settings stay in effect: \(problem)"
                logger.log(level: reloads ? .error : .warning, "\(message)")
            } else if reloads {
                logger.notice("\(path) has changed: restarting to apply it")
                return true
            } else {
                logger.notice("\(path) has changed; restart the program to apply it, or set reload: true")
            }
        }
        return false
    }

    /// Whether the program could start with the file as it is now.
    package var isValid: Bool {
        guard let current else { return false }
        return current == original || problem(of: current) == nil
    }

    private var current: String? { try? SettingsFile.contents(of: path) }

    /// Returns why the program could not start with this text, or nil if it could.
    private func problem(of text: String) -> String? {
        guard !text.isEmpty else { return "the file is empty" }
        return SecretFiles.withoutRecording {
            do {
                try check(text)
                return nil
            } catch {
                return "\(error)"
            }
        }
    }
}
