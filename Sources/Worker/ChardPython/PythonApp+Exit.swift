import ChardChildProcesses
import ChardServices
import ChardSettings
import Synchronization

extension PythonApp {
    /// Whether the app's process lasts as long as a command that has no handler of its own for Ctrl-C.
    package var accompaniesCommand: Bool { loader.stays && manifest.arguments.first != "beat" }

    /// Lets the processes that have imported the app for a command run their exit handlers, which may have traces or
    /// metrics to send. They would otherwise be killed with this process.
    package func finishCommand() async {
        guard manifest.arguments.first != "worker" else { return }
        for process in AppProcess.running.withLock({ $0 }) { process.close() }
        if loader.stays { loader.server.close(sparingSubprocesses: true) }

        let deadline = ContinuousClock.now + AppProcess.exitLimit
        while (loader.stays && !loader.exit.hasBegun) || !AppProcess.running.withLock({ $0.isEmpty }) {
            guard ContinuousClock.now < deadline, (try? await Task.sleep(for: .milliseconds(2))) != nil else {
                let seconds = AppProcess.exitLimit.secondsText
                return StandardError.write("note: the app's threads or exit handlers were stopped after \(seconds) s")
            }
        }
    }
}
