import CeleryWorker
import ChardMemory
import Synchronization

/// A task that runs in a test. Its time limits go by a clock of its own, which stands still until `advance(by:)`.
public final class RunningAttempt: Sendable {
    private let trial: TaskTrial
    private let worker: MemoryWorker
    private let id: String
    /// How many progress reports earlier attempts have made.
    private let former: Int

    init(_ entry: MemoryQueues.Entry, _ worker: MemoryWorker) throws {
        let id = entry.task?.id ?? ""
        (self.id, self.worker) = (id, worker)
        former = worker.servers.results { $0.progress[id]?.count ?? 0 }
        trial = try worker.deliver(entry)
    }

    /// Waits for its end.
    public var end: Attempt {
        get async throws {
            let ending = try await trial.outcome.map(Attempt.Ending.init) ?? Attempt.Ending(worker.finalState(of: id))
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
    var hasRun: Bool { get async { await trial.outcome != nil } }

    /// Lets time pass. Past the soft time limit the task is cancelled, past the hard one it has failed, as at a worker.
    public func advance(by time: Duration) { trial.advance(by: time) }

    /// Somebody asks the task to stop, which it sees by `TaskContext.isAborted`.
    public func abort() { worker.servers.results { _ = $0.aborted.insert(id) } }

    /// The worker ends and does not wait for the task.
    public func shutDown() { trial.shutDown() }
}

extension Attempt.Ending {
    /// Of a task that did not run: it has ended with this state, or it waits.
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
