import ChardChildProcesses
import Synchronization

extension Celery {
    /// Closes the connections and runs the program anew. Returns only when that has failed, or the process was told to end meanwhile.
    package func restartProgram() async {
        close()
        guard !ProcessEnd.isWanted else { return }
        guard let reason = await ProcessImage.restart(unless: { ProcessEnd.isWanted }) else { return }
        logger.critical("restarting: \(reason)")
    }
}

/// Whether somebody has told the process to end: then it does, also where it was about to start anew.
package enum ProcessEnd {
    private static let state = Atomic<Bool>(false)

    static var isWanted: Bool { state.load(ordering: .relaxed) }

    package static func want() { state.store(true, ordering: .relaxed) }
}
