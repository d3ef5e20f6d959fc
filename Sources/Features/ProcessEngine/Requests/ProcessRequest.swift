import CeleryProtocol
import ChardDurableProcesses
import Synchronization

/// A process right after a request was applied to it.
struct ProcessResponse: Sendable {
    /// The process ID as the user gave it.
    var id: String
    var name: String
    var version: String
    var project: String?
    var status: ProcessState.Status
    var reason: String?
    var errorType: String?
}

/// One request to one process, and the task that waits for the reply.
final class ProcessRequest: Sendable {
    enum Operation: Sendable {
        case start(ProcessStart)
        case command(ProcessCommand)
    }

    /// The task message that carries a command.
    struct Origin: Sendable {
        /// The ID of the task. A command with the same task ID counts once.
        var task: String
        /// Whether the command is kept for a process that has not started yet.
        var mayBeEarly = false
        /// When the sender times out. The request must not be applied later.
        var expires: Timestamp?
    }

    /// The outcome of a request. The response is nil if the command was kept until the process starts.
    typealias Reply = Result<ProcessResponse?, any Error>

    private enum State {
        /// There is no reply yet, and nobody waits for one yet.
        case pending
        case waiting(CheckedContinuation<Reply, Never>)
        case complete(Reply)
    }

    /// The process ID as the user gave it.
    let id: String
    /// The key of the process's row.
    let key: String
    let operation: Operation
    let origin: Origin?
    /// Whether the request waits while the database is unavailable. Messages do, and interactive callers get an error.
    let waitsForDatabase: Bool
    private let state = Mutex(State.pending)

    init(_ id: String, _ operation: Operation, origin: Origin? = nil, waitsForDatabase: Bool) {
        self.id = id
        key = ProcessID.of(task: id)
        self.operation = operation
        self.origin = origin
        self.waitsForDatabase = waitsForDatabase
    }

    var start: ProcessStart? { if case .start(let start) = operation { start } else { nil } }

    var command: ProcessCommand? { if case .command(let command) = operation { command } else { nil } }

    /// Whether the request has its reply, or its caller was cancelled.
    var isComplete: Bool {
        state.withLock { state in
            if case .complete = state { true } else { false }
        }
    }

    /// Passes the reply to the caller. Only the first reply counts.
    func complete(with reply: Reply) {
        let continuation = state.withLock { state -> CheckedContinuation<Reply, Never>? in
            switch state {
            case .pending:
                state = .complete(reply)
                return nil
            case .waiting(let continuation):
                state = .complete(reply)
                return continuation
            case .complete:
                return nil
            }
        }
        continuation?.resume(returning: reply)
    }

    /// Waits for the reply. Only one task may wait.
    func wait() async throws -> ProcessResponse? {
        let reply = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let earlier = state.withLock { state -> Reply? in
                    if case .complete(let reply) = state { return reply }
                    state = .waiting(continuation)
                    return nil
                }
                if let earlier { continuation.resume(returning: earlier) }
            }
        } onCancel: {
            self.complete(with: .failure(CancellationError()))
        }
        return try reply.get()
    }
}
