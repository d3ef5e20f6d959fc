import CeleryProtocol

extension Verdict {
    /// How long a message waits after an error that may pass.
    private static let retryDelay = Duration.milliseconds(500)

    /// What becomes of a message whose gate has thrown: a final error ends it, and after any other it is checked again.
    init(after error: any Error, checking run: TaskRun, _ troubles: FailureTracker) {
        if ErrorKind(error) == .final {
            self = .refuse(.cannotStart(run, because: error))
        } else {
            troubles.note("checking whether \(run.message.label) can start", error)
            self = .wait(.here(Self.retryDelay))
        }
    }
}

extension Admission.Refusal {
    /// The rejection of a message that a final error keeps from starting.
    static func cannotStart(_ run: TaskRun, because error: any Error) -> Self {
        let text = "Task \(run.message.label) can never start: \(error)"
        let exception = ExceptionRecord(module: "celery.exceptions", type: "InvalidTaskError", message: [.string(text)])
        var refusal = Self(reason: .invalid, sender: Sender(run.message, .failure, exception), text: text)
        refusal.message = run.message
        refusal.ignoresResult = run.ignoresResult
        return refusal
    }
}
