import CeleryProtocol
import ChardStores

/// Without Redis, discards a delayed Python task whose state in the app's own result backend is REVOKED.
///
/// Workers then keep revocations only in memory, and a delay often outlasts a restart.
struct StoredRevocationGate: Gate {
    private let revocations: Revocations
    private let troubles: FailureTracker
    /// Nil unless the app has a backend that only Python can read.
    private let python: (any PythonHost)?

    init(_ resources: EngineResources, _ revocations: Revocations) {
        self.revocations = revocations
        troubles = resources.context.celery.troubles
        let hasOwnBackend = resources.context.configuration.python?.manifest.hasForeignBackend == true
        python = hasOwnBackend ? resources.pythonHost : nil
    }

    /// Under an ID that is used again, the state may be that of an earlier task.
    func applies(to run: TaskRun) -> Bool {
        python != nil && run.message.eta != nil && run.known.rules.isPython && revocations.store == nil
            && TaskID.isNeverReused(run.message.id)
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        let message = run.message
        do {
            guard try await python?.finalState(of: message.id, task: message.task) == .revoked else { return .pass }
            return .refuse(.revoked(message, by: .id, ignoresResult: run.ignoresResult))
        } catch {
            // A task that stores its result has to wait for the backend anyway. Others do not depend on it.
            if (error as? PythonHelper.Failure)?.cause == .outage, !run.ignoresResult { throw error }
            troubles.note("checking whether a delayed task was revoked", error, isBypassed: true)
            return .pass
        }
    }
}
