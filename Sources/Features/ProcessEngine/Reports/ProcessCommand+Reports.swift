import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// Turns what the result backend holds about a task into a report.
extension ProcessCommand {
    /// Exceptions that mean that the task was interrupted, or that its result was lost after it had returned.
    private static let doubtfulClasses: Set = [
        "WorkerLostError", "Terminated", "TimeLimitExceeded", "SoftTimeLimitExceeded", "TaskRevokedError",
        "EncodeError", "EncodingError", "QueueNotFound", "BackendStoreError", "Ignore", "InDoubt", "OnceError",
    ]
    /// Packages whose errors usually mean that the callback could not be published.
    private static let brokerPackages: Set<Substring> = ["kombu", "amqp"]
    /// Frames that Celery runs after a task has returned (`celery/app/trace.py`, versions 4 and 5).
    private static let lateFrames = ["_dispatch_callbacks_and_chain", "signature(callbacks[0]", "in mark_as_done"]

    /// The report for a call whose task has the final state `meta`.
    init(call: Int, _ meta: ResultMeta) {
        if meta.status == .success {
            self = .succeeded(call: call, meta.result)
        } else if let stored = meta.exception {
            let exception = Self.unwrapped(stored)
            let classes = Self.classes(of: exception, storedAs: stored, in: meta)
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

    /// The names of the exception's class and of its known bases, the most specific first. There is at least one.
    private static func classes(
        of exception: ExceptionRecord,
        storedAs stored: ExceptionRecord,
        in meta: ResultMeta
    ) -> [String] {
        // Celery stores a base class in place of an exception that it cannot pickle. `raised_classes.py` adds these.
        let raised = meta.result["exc_classes"]?.arrayValue?.compactMap(\.stringValue) ?? []
        let recorded = [exception, stored].map { record in
            record.module.map { "\($0).\(record.type)" } ?? record.type
        }
        return Array(OrderedSet(raised + recorded))
    }

    /// The exception inside Celery's wrapper, or the stored one if it is not wrapped.
    ///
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

    /// Whether the task may have taken effect although it failed with this exception.
    private static func isDoubtful(_ exception: ExceptionRecord, traceback: String) -> Bool {
        if doubtfulClasses.contains(exception.className) { return true }
        if let module = exception.module, brokerPackages.contains(module.prefix { $0 != "." }) { return true }
        if lateFrames.contains(where: { traceback.contains($0) }) { return true }
        // A Chard worker raises a ValueError that names the exchange if the broker rejects the callback.
        return exception.type == "ValueError" && exception.pythonString.contains(ProcessMessage.queue)
    }
}
