import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// Turns what the result backend holds about a task into a report.
extension ProcessCommand {
    /// The task was interrupted, or its result was lost after it had returned.
    private static let doubtfulClasses: Set = [
        "WorkerLostError", "Terminated", "TimeLimitExceeded", "SoftTimeLimitExceeded", "TaskRevokedError",
        "EncodeError", "EncodingError", "QueueNotFound", "BackendStoreError", "Ignore", "InDoubt", "OnceError",
    ]
    /// Their errors usually mean that the callback could not be published.
    private static let brokerPackages: Set<Substring> = ["kombu", "amqp"]
    /// Frames that Celery runs after a task has returned (`celery/app/trace.py`, versions 4 and 5).
    private static let lateFrames = ["_dispatch_callbacks_and_chain", "signature(callbacks[0]", "in mark_as_done"]

    /// - Parameter meta: A final state.
    init(call: Int, _ meta: ResultMeta) {
        if meta.status == .success {
            self = .succeeded(call: call, meta.result)
        } else if let stored = meta.exception {
            let exception = Self.unwrapped(stored)
            // Celery stores a base class in place of an exception that it cannot pickle. `raised_classes.py` adds these.
            let raised = meta.result["exc_classes"]?.arrayValue?.compactMap(\.stringValue) ?? []
            let known = [exception, stored].map { one in one.module.map { "\($0).\(one.type)" } ?? one.type }
            let classes = Array(OrderedSet(raised + known))
            let name = classes[0].split(separator: ".").last.map(String.init) ?? ""
            let text = exception.pythonString
            self = .failed(
                call: call,
                text.isEmpty ? name : "\(name): \(text)",
                type: ErrorType(ofTask: classes),
                inDoubt: meta.status != .failure || Self.isDoubtful(exception, traceback: meta.traceback ?? "")
            )
        } else {
            self = .unexplained(call: call, "the task ended as \(meta.status) without a reason")
        }
    }

    /// A failure whose reason is unknown may have come after the task took effect.
    static func unexplained(call: Int, _ text: String) -> ProcessCommand { .failed(call: call, text, inDoubt: true) }

    /// If no base class can be pickled either, Celery stores a wrapper with the module, the class and the arguments.
    private static func unwrapped(_ stored: ExceptionRecord) -> ExceptionRecord {
        guard stored.type == "UnpickleableExceptionWrapper", stored.message.count >= 3,
            let type = stored.message[1].stringValue
        else { return stored }
        return ExceptionRecord(
            module: stored.message[0].stringValue,
            type: type,
            message: stored.message[2].arrayValue ?? []
        )
    }

    private static func isDoubtful(_ exception: ExceptionRecord, traceback: String) -> Bool {
        doubtfulClasses.contains(exception.className)
            || brokerPackages.contains(exception.module?.prefix { $0 != "." } ?? "")
            || lateFrames.contains { traceback.contains($0) }
            // A Chard worker raises a ValueError that names the exchange if the broker rejects the callback.
            || exception.type == "ValueError" && exception.pythonString.contains(ProcessMessage.queue)
    }
}
