package import CeleryProtocol

/// How a run ended; every ``TaskRunner`` reports one of these.
///
/// The large cases are indirect, so that a success is cheap to copy.
package enum Outcome: Sendable {
    /// The value as JSON text.
    case succeeded([UInt8])
    indirect case failed(ExceptionRecord, traceback: String)
    indirect case retry(after: Duration, ExceptionRecord?, traceback: String)
    indirect case rejected(TaskRejected)
    case ignored
    /// Another task takes its place, with its id.
    indirect case replaced(Signature)
    /// It was ended from outside; the reason is `terminated`. It is `expired` if it expired just before its start.
    case revoked(reason: String)
    /// It was stopped because the connection that brought its message is gone: the broker delivers it again.
    case cancelled
    /// The worker ends and the task has not: its message stays unanswered, so that the broker delivers it again.
    case interrupted
    /// Its process died, and its message goes back to the queue. Of all ways back, only this counts against `max_deliveries`.
    case crashed(String)
    /// The worker stopped before a child had the task, or the broker has not confirmed its early acknowledgement.
    case notStarted
}

/// Thrown by a body whose own process has died, to end as ``Outcome/crashed(_:)``.
struct TaskCrashed: Error {
    let reason: String
}

extension Outcome {
    /// The error of a task that was acknowledged early, and that a shutdown has interrupted.
    static let interruptionText = "Worker exited before the task finished"

    var isSuccess: Bool { if case .succeeded = self { true } else { false } }
    var isCrash: Bool { if case .crashed = self { true } else { false } }

    var resultSize: Int { if case .succeeded(let value) = self { value.count } else { 0 } }

    /// Nil unless the task is retried.
    var retryDelay: Duration? { if case .retry(let delay, _, _) = self { delay } else { nil } }

    /// Whether the message runs again, unless it was acknowledged early.
    var returnsMessage: Bool {
        switch self {
        case .cancelled, .interrupted, .crashed, .notStarted: true
        case .rejected(let rejected): rejected.requeue
        case .succeeded, .failed, .retry, .ignored, .replaced, .revoked: false
        }
    }

    var isFailure: Bool {
        switch self {
        case .failed, .retry, .rejected, .cancelled, .interrupted, .revoked, .crashed: true
        case .succeeded, .ignored, .replaced, .notStarted: false
        }
    }
}
