import CeleryWorker
import ChardMemory
import Synchronization

/// A task that runs in a test. Its time limits use a clock that only `advance(by:)` moves.
public final class RunningAttempt: Sendable {
    private let delivery: TestDelivery
    private let worker: MemoryWorker
    private let id: String
    /// How many progress reports earlier attempts have made.
    private let former: Int

    init(_ entry: MemoryQueues.Entry, _ worker: MemoryWorker) throws {
        let id = entry.task?.id ?? ""
        self.id = id
        self.worker = worker
        former = worker.servers.results { $0.progress[id]?.count ?? 0 }
        delivery = try worker.deliver(entry)
    }

    /// Waits for its end.
    public var end: Attempt {
        get async throws {
            let ending =
                try await delivery.outcome.map(Attempt.Ending.init) ?? Attempt.Ending(worker.finalState(of: id))
            let (progress, checkpoint) = worker.servers.results { state in
                if case .succeeded = ending { state.dropCheckpoint(of: id) }
                return (state.progress[id] ?? [], state.checkpoints[id]?.bytes ?? state.droppedCheckpoints[id])
            }
            return Attempt(
                id: id,
                ending: ending,
                progress: try progress.dropFirst(former).map {
                    Attempt.Progress(state: $0.status, meta: try JSONParser.parse($0.result))
                },
                sent: worker.waiting.compactMap(SentTask.init).filter { $0.message.parentID == id },
                checkpoint: checkpoint
            )
        }
    }

    /// Whether the task's body ran.
    var hasRun: Bool { get async { await delivery.outcome != nil } }

    /// Lets time pass. Past the soft time limit the task is cancelled, past the hard one it has failed, as at a worker.
    public func advance(by time: Duration) { delivery.advance(by: time) }

    /// Aborts the task, which it sees through `TaskContext.isAborted`.
    public func abort() { worker.servers.results { _ = $0.aborted.insert(id) } }

    /// Shuts the worker down without waiting for the task.
    public func shutDown() { delivery.shutDown() }
}

extension Attempt.Ending {
    /// For a task that did not run: it has this final state, or is still waiting.
    init(_ state: ResultDocument?) throws {
        guard let state else {
            self = .interrupted
            return
        }
        let value = try JSONParser.parse(state.result)
        self =
            state.status == .success ? .succeeded(value) : .failed(ExceptionRecord(value) ?? .runtimeError("\(value)"))
    }
}
