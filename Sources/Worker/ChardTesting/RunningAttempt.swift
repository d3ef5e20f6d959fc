import CeleryWorker
import ChardMemory
import Synchronization

/// A task that runs in a test. Its time limits use a clock that only `advance(by:)` moves.
public final class RunningAttempt: Sendable {
    private let delivery: TestDelivery
    private let worker: MemoryWorker
    private let id: String
    /// How many progress reports earlier attempts have made.
    private let earlierReportCount: Int

    init(_ entry: MemoryQueues.Entry, _ worker: MemoryWorker) throws {
        let id = entry.task?.id ?? ""
        self.id = id
        self.worker = worker
        earlierReportCount = worker.servers.results { $0.progress[id]?.count ?? 0 }
        delivery = try worker.deliver(entry)
    }

    /// The attempt's outcome. Reading it waits until the attempt has ended.
    public var end: Attempt {
        get async throws {
            let ending =
                if let outcome = await delivery.outcome {
                    try Attempt.Ending(outcome)
                } else {
                    try Attempt.Ending(worker.finalState(of: id))
                }

            let (reports, checkpoint) = worker.servers.results { state in
                if case .succeeded = ending { state.dropCheckpoint(of: id) }
                return (state.progress[id] ?? [], state.checkpoints[id]?.bytes ?? state.droppedCheckpoints[id])
            }
            let progress = try reports.dropFirst(earlierReportCount).map { report in
                Attempt.Progress(state: report.status, meta: try JSONParser.parse(report.result))
            }

            return Attempt(
                id: id,
                ending: ending,
                progress: progress,
                sent: worker.waiting.compactMap(SentTask.init).filter { $0.message.parentID == id },
                checkpoint: checkpoint
            )
        }
    }

    /// Whether the task's body ran.
    var hasRun: Bool { get async { await delivery.outcome != nil } }

    /// Lets time pass. As at a worker, the task is cancelled past its soft time limit, and has failed past its hard
    /// one.
    public func advance(by time: Duration) { delivery.advance(by: time) }

    /// Aborts the task, which it sees through `TaskContext.isAborted`.
    public func abort() { worker.servers.results { _ = $0.aborted.insert(id) } }

    /// Shuts the worker down without waiting for the task.
    public func shutDown() { delivery.shutDown() }
}

extension Attempt.Ending {
    /// The ending of a task whose body did not run. Either it has this final state, or it is still waiting.
    init(_ state: ResultDocument?) throws {
        guard let state else {
            self = .interrupted
            return
        }
        let value = try JSONParser.parse(state.result)
        if state.status == .success {
            self = .succeeded(value)
        } else {
            self = .failed(ExceptionRecord(value) ?? .runtimeError("\(value)"))
        }
    }
}
