import CeleryProtocol
import ChardStores

extension TaskServices {
    /// Stores the owner of a task that has failed. An operator may retry it in the monitor, which does not know its
    /// headers.
    func rememberOwner(of run: TaskRun, after outcome: Outcome) {
        guard !outcome.isSuccess, outcome.retryDelay == nil, !outcome.returnsMessage else { return }
        let owner = StepOwner(header: run.message.header)
        guard !owner.headers.isEmpty, let store = celery.taskStore else { return }
        clock.spawn {
            try? await store.onceLedger.remember(owner, ofTask: run.message.id, for: OnceStep.defaultLifetime)
        }
    }
}
