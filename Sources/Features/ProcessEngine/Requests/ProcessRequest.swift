import CeleryProtocol
import ChardDurableProcesses
import Synchronization

/// A process right after a request was applied to it.
struct ProcessResponse: Sendable {
    /// As the user gave it.
    var id: String
    var name: String
    var version: String
    var project: String?
    var status: ProcessState.Status
    var reason: String?
    var errorType: String?
}

/// One request to one process, and the task that waits for the answer.
final class ProcessRequest: Sendable {
    enum Operation: Sendable {
        case start(ProcessStart)
        case command(ProcessCommand)
    }

    /// The task message that carries a command.
    struct Origin: Sendable {
        /// A command with the same task ID counts once.
        var task: String
        /// Whether the command is kept for a process that has not started yet.
        var mayBeEarly = false
        /// The sender times out then, so the request must not be applied later.
        var expires: Timestamp?
    }

    /// nil: the command was kept until the process starts.
    typealias Answer = Result<ProcessResponse?, any Error>

    /// The process ID as the user gave it.
    let id: String
    let key: String
    let operation: Operation
    let origin: Origin?
    /// Whether it waits while the database is unavailable. Messages do; interactive callers get an error.
    let waitsForDatabase: Bool
    private let waiter = Mutex<(continuation: CheckedContinuation<Answer, Never>?, answer: Answer?)>((nil, nil))

    init(_ id: String, _ operation: Operation, origin: Origin? = nil, waitsForDatabase: Bool) {
        self.id = id
        key = ProcessID.of(task: id)
        self.operation = operation
        self.origin = origin
        self.waitsForDatabase = waitsForDatabase
    }

    var start: ProcessStart? { if case .start(let start) = operation { start } else { nil } }

    var command: ProcessCommand? { if case .command(let command) = operation { command } else { nil } }

    /// Nobody waits for the answer any more.
    var isAnswered: Bool { waiter.withLock { $0.answer != nil } }

    func answer(_ answer: Answer) {
        let continuation = waiter.withLock { waiter in
            guard waiter.answer == nil else { return CheckedContinuation<Answer, Never>?.none }
            waiter.answer = answer
            defer { waiter.continuation = nil }
            return waiter.continuation
        }
        continuation?.resume(returning: answer)
    }

    func wait() async throws -> ProcessResponse? {
        let answer = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let known = waiter.withLock { waiter in
                    if waiter.answer == nil { waiter.continuation = continuation }
                    return waiter.answer
                }
                if let known { continuation.resume(returning: known) }
            }
        } onCancel: {
            self.answer(.failure(CancellationError()))
        }
        return try answer.get()
    }
}
