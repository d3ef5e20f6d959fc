import ChardChildProcesses
import Synchronization

extension Celery {
    /// Closes the connections and restarts the program. Returns only if that fails, or a shutdown was requested
    /// meanwhile.
    package func restartProgram() async {
        close()
        guard !ShutdownRequest.isMade else { return }
        guard let reason = await ProcessImage.restart(unless: { ShutdownRequest.isMade }) else { return }
        logger.critical("restarting: \(reason)")
    }
}

/// Records for the whole process whether a shutdown was requested, which takes precedence over a restart.
package enum ShutdownRequest {
    private static let state = Atomic<Bool>(false)

    static var isMade: Bool { state.load(ordering: .relaxed) }

    package static func make() { state.store(true, ordering: .relaxed) }
}
