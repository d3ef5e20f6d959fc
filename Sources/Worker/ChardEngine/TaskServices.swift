import CeleryProtocol
import ChardStores
import Logging
import Synchronization

/// The services that a running task can use, through ``TaskContext``.
package final class TaskServices: EngineComponent {
    package let resources: EngineResources
    package let context: WorkerContext
    let results: (any WorkerStore)?
    let leases: (any LeaseLedger)?
    let documents: ResultDocuments
    /// Nil without a result backend.
    let backend: (any ResultBackend)?
    let checkpoints: (any CheckpointLedger)?
    /// Nil unless the program uses middleware.
    let middleware: RunMiddleware?
    let roster: Roster
    /// Nil unless the backend is `rpc://`, or the gateway reads its tasks' states from the broker.
    let rpc: RPCResults?
    let runs: Runs

    init(_ runs: Runs, roster: Roster) {
        self.runs = runs
        self.roster = roster
        resources = runs.resources
        context = runs.context
        let settings = context.configuration.resultBackend
        rpc = settings.isRPC || context.configuration.isStoreInBroker ? RPCResults(context.celery, settings) : nil
        results = context.celery.workerStore
        leases = context.celery.taskStore?.leases(context.configuration)
        middleware = RunMiddleware(context.celery)
        backend = results ?? rpc
        documents = ResultDocuments(context: context)
        checkpoints = context.celery.taskStore?.checkpoints(context.configuration.worker)
    }

    var workflow: Workflow { Workflow(services: self) }

    /// Stores a state that does not end the run. It does nothing without a result backend.
    ///
    /// - Throws: `LeaseLost` if another worker has taken over the task.
    func store(_ document: ResultDocument, of run: TaskRun) async throws {
        guard let backend else { return }
        run.state.withLock { $0.hasStoredState = true }
        guard let hold = run.delivery.hold, let leases, results != nil else {
            return try await backend.store(document, for: run.message)
        }
        guard try await leases.store(document, hold.lease) else {
            runs.loseLease(run)
            throw LeaseLost()
        }
    }

    /// Stores the state STARTED. A failure does not keep the task from running.
    func storeStarted(_ run: TaskRun) async {
        guard !run.ignoresResult else { return }
        let meta: CeleryValue = ["pid": .int(Int(celery.processID)), "hostname": .string(nodename)]
        do {
            try await store(documents.document(run, status: .started, result: JSONWriter.bytes(meta)), of: run)
        } catch is LeaseLost {
            // `store` has stopped the run.
        } catch {
            troubles.note("storing the state STARTED", error, isBypassed: true)
        }
    }

    /// Stops a run that another start of the task has replaced, and whose outcome no longer counts.
    func isSuperseded(_ run: TaskRun) { runs.loseLease(run) }

    /// Deletes the checkpoint of a task that has succeeded. After a final failure, it is kept for a later message with
    /// the same ID.
    func releaseCheckpoint(of run: TaskRun, after outcome: Outcome) {
        guard run.hasCheckpoint.load(ordering: .relaxed), let checkpoints else { return }
        if outcome.isSuccess {
            clock.spawn { try? await checkpoints.drop(run.message.id) }
        } else if !outcome.returnsMessage, outcome.retryDelay == nil {
            clock.spawn { try? await checkpoints.unfence(run.message.id) }
        }
    }
}
