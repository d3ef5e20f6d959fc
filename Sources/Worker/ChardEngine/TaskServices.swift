import CeleryProtocol
import Logging
import Synchronization

/// What a task that runs can do to the outside; ``TaskContext`` is its face.
package final class TaskServices: EngineComponent {
    package let resources: EngineResources
    package let site: WorkerSite
    let results: (any ResultStore)?
    let leases: (any LeaseLedger)?
    let documents: ResultDocuments
    /// Where states are kept; nil for nowhere.
    let backend: (any ResultBackend)?
    let checkpoints: (any CheckpointLedger)?
    /// Nil unless the program uses middleware.
    let middleware: RunMiddleware?
    let roster: Roster
    /// Where states go as messages; nil unless the backend is `rpc://`.
    let rpc: RPCResults?
    let runs: Runs

    init(_ runs: Runs, roster: Roster) {
        (self.runs, self.roster) = (runs, roster)
        (resources, site) = (runs.resources, runs.site)
        let settings = site.configuration.resultBackend
        rpc = settings.isRPC ? RPCResults(site.celery, settings) : nil
        results = site.celery.resultStore
        leases = results?.leases(site.configuration)
        middleware = RunMiddleware(site.celery)
        backend = results ?? rpc
        documents = ResultDocuments(site: site)
        checkpoints = results?.checkpoints(site.configuration.worker)
    }

    var workflow: Workflow { Workflow(services: self) }

    /// Stores a state that does not end the run; nothing without a backend.
    ///
    /// - Throws: `LeaseLost` when the task is another worker's by now.
    func store(_ document: ResultDocument, of run: TaskRun) async throws {
        guard let backend else { return }
        run.state.withLock { $0.hasStoredState = true }
        guard let hold = run.delivery.hold, let leases else {
            return try await backend.store(document, for: run.message)
        }
        guard try await leases.store(document, hold.lease) else {
            runs.loseLease(run)
            throw LeaseLost()
        }
    }

    func storeStarted(_ run: TaskRun) async {
        guard !run.ignoresResult else { return }
        let meta: CeleryValue = ["pid": .int(Int(celery.processID)), "hostname": .string(nodename)]
        do {
            try await store(documents.document(run, status: .started, result: JSONWriter.bytes(meta)), of: run)
        } catch is LeaseLost {
        } catch {
            troubles.note("storing the state STARTED", error, isBypassed: true)
        }
    }

    /// Another start of the task has taken its place: nothing of this run counts any more.
    func isSuperseded(_ run: TaskRun) { runs.loseLease(run) }

    /// A task that has succeeded needs no checkpoint any more. After a failure, a later message with its ID may resume from it.
    func releaseCheckpoint(of run: TaskRun, after outcome: Outcome) {
        guard run.hasCheckpoint.load(ordering: .relaxed), let checkpoints else { return }
        if outcome.isSuccess {
            clock.spawn { try? await checkpoints.drop(run.message.id) }
        } else if !outcome.returnsMessage, outcome.retryDelay == nil {
            clock.spawn { try? await checkpoints.unfence(run.message.id) }
        }
    }
}
