public import CeleryWorker

/// The outcome of one attempt of a task.
public struct Attempt: Sendable {
    /// How an attempt has ended.
    public enum Ending: Sendable, Hashable {
        /// The task returned this value, as its sender gets it.
        case succeeded(CeleryValue)
        /// The task failed with this exception, which a Python client raises.
        case failed(ExceptionRecord)
        /// The task will be retried. The next attempt is queued under the same ID.
        case retry(after: Duration, cause: ExceptionRecord?)
        /// The task rejected its message.
        case rejected(TaskRejected)
        /// The task threw `TaskIgnored`.
        case ignored
        /// The task replaced itself with this signature.
        case replaced(Signature)
        /// The worker ended first, or flow control held the task back. The task has no result yet.
        case interrupted
    }

    /// A custom state and its metadata (`TaskContext.progress`).
    public struct Progress: Sendable, Hashable {
        public var state: TaskState
        public var meta: CeleryValue
    }

    /// The task's ID.
    public let id: String
    public let ending: Ending
    /// The states that the attempt has reported, oldest first.
    public let progress: [Progress]
    /// The tasks that the attempt has sent, including the next one of its chain.
    public let sent: [SentTask]
    /// The task's last checkpoint (`TaskContext.checkpoint`), as JSON or raw bytes.
    public let checkpoint: [UInt8]?

    /// Decodes the value that the task returned.
    ///
    /// - Throws: `TaskFailure` if the attempt did not succeed, or a decoding error.
    public func value<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
        switch ending {
        case .succeeded(let value): return try CeleryDecoder().decode(type, from: value)
        case .failed(let exception): throw TaskFailure(id: id, state: .failure, exception: exception)
        case .retry(_, let cause): throw TaskFailure(id: id, state: .retry, exception: cause)
        case .rejected, .ignored, .replaced, .interrupted: throw TaskFailure(id: id, state: .pending)
        }
    }

    /// Decodes the last checkpoint, if there is one.
    public func checkpoint<Value: Decodable>(as type: Value.Type) throws -> Value? {
        try checkpoint.map { try CeleryDecoder().decode(type, json: $0) }
    }
}

extension Attempt.Ending {
    init(_ outcome: Outcome) throws {
        self =
            switch outcome {
            case .succeeded(let json): .succeeded(try JSONParser.parse(json))
            case .failed(let exception, _): .failed(exception)
            case .retry(let delay, let cause, _): .retry(after: delay, cause: cause)
            case .rejected(let rejected): .rejected(rejected)
            case .ignored: .ignored
            case .replaced(let signature): .replaced(signature)
            case .crashed(let reason): .rejected(TaskRejected(reason, requeue: true))
            case .revoked, .cancelled, .interrupted, .notStarted: .interrupted
            }
    }
}
