import CeleryProtocol
import ChardStores

extension TaskServices {
    /// Stores the owner of a task that has failed. An operator may retry it in the monitor, which does not know its
    /// headers.
    func rememberOwner(of run: TaskRun, after outcome: Outcome) {
        guard !outcome.isSuccess, outcome.retryDelay == nil, !outcome.returnsMessage, let results else { return }
        let owner = StepOwner(header: run.message.header)
        guard !owner.headers.isEmpty else { return }
        clock.spawn {
            try? await results.onceLedger.remember(owner, ofTask: run.message.id, for: OnceStep.defaultLifetime)
        }
    }
}
