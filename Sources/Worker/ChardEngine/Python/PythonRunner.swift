import CeleryProtocol
import ChardPython
import Synchronization

/// Runs the tasks of the Python app. Celery's own code stores their states and continues their workflows.
final class PythonRunner: TaskRunner {
    private let executor: any PythonExecutor
    private let failures: PythonFailureHandler
    private let start: RunStart
    private let sharesBackend: Bool

    init(_ executor: any PythonExecutor, _ failures: PythonFailureHandler, _ start: RunStart) {
        self.executor = executor
        self.failures = failures
        self.start = start
        sharesBackend = failures.host.sharesBackend
    }

    /// Runs a task in Python. The task counts as started, and its time limits begin, only when a child has received it.
    func execute(_ run: TaskRun) async -> RunReport {
        run.pause()
        let acksLate = run.known.rules.delivery == .atLeastOnce
        switch await executor.run(run, flags: flags(of: run), start: start) {
        case .reported(let result) where result.kind == .unstored:
            if acksLate { return RunReport(.crashed(result.text)) }
            return RunReport(.failed(.runtimeError(result.text), traceback: result.traceback))
        case .reported(let job):
            if !job.result.isEmpty { storeIfTerminationWasHandled(job.result, of: run) }
            return job.report
        case .notStarted: return start.report(ofUnstarted: run)
        case .takenOver(let reason): return RunReport(.rejected(TaskRejected(reason, requeue: true)))
        case .unsent(let reason):
            return RunReport(.rejected(TaskRejected("its retry or next step cannot be sent: \(reason)")))
        case .lost where run.stopReason == .shutdown: return RunReport(.interrupted)
        case .outOfMemory(let text) where acksLate: return RunReport(.crashed(text))
        case .lost(let text), .outOfMemory(let text): return RunReport(.failed(.workerLost(text), traceback: ""))
        }
    }

    func record(_ outcome: Outcome, of run: TaskRun) async -> RunReport? { await failures.record(outcome, of: run) }

    private func flags(of run: TaskRun) -> PythonFrame.Flags {
        var flags: PythonFrame.Flags = []
        if sharesBackend { flags.insert(.mayHandOver) }
        if run.known.rules.delivery == .atLeastOnce { flags.insert(.isAcknowledgedLate) }
        if start.events.isEnabled, run.known.rules.sendsEvents { flags.insert(.hasEvents) }
        if run.known.rules.ignoreResult, run.ignoresResult { flags.insert(.ignoresResult) }
        if run.mayRepeatWrites { flags.insert(.mayRepeat) }
        if run.waitsInPlace(start.services.resources) { flags.insert(.waitsInPlace) }
        return flags
    }

    /// A task may catch `revoke(terminate=True, signal="SIGUSR1")` and return. As in Celery, its SUCCESS replaces the
    /// REVOKED.
    private func storeIfTerminationWasHandled(_ result: [UInt8], of run: TaskRun) {
        guard run.state.withLock({ $0.isSettled }) else { return }
        let services = start.services
        let runs = start.runs
        let document = services.documents.document(run, status: .success, result: result)
        services.broker.inBackground(services.clock) {
            // Celery's backend does not store REVOKED atomically, so wait until the revocation has been settled.
            while runs.running.contains(run) { try? await services.clock.sleep(for: .milliseconds(10)) }
            guard case .terminated = run.stopReason else { return }
            await services.retrier.briefly("storing the result of \(run.message.label)") {
                try await services.backend?.store(document, for: run.message)
            }
        }
    }
}
