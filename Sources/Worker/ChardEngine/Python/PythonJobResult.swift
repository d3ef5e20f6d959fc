import CeleryProtocol
import ChardIO

/// The result of a job, as a Python process reports it. The rest of the engine sees it as a ``RunReport``.
package struct PythonJobResult: Sendable {
    enum Kind: UInt8 {
        case succeeded = 1
        case failed
        case retried
        case rejected
        case ignored
        case revoked
        /// The app's serializers cannot read the body.
        case undecodable
        /// The task raised `SystemExit`, or was interrupted. Nothing is stored yet.
        case exited
        /// The outcome could not be stored or published.
        case unstored
        /// The task raised `Throttled`. The frame has its delay in milliseconds, not seconds.
        case throttled
    }

    /// What Celery would do with the message.
    enum Answer: UInt8 {
        case acknowledge
        case requeue
        case reject
    }

    var kind: Kind
    var answer = Answer.acknowledge
    /// The time until the next attempt of a retried or throttled task.
    var delay = Duration.zero
    /// Python's `repr` of the result or the exception.
    var text = ""
    var traceback = ""
    /// The JSON of the result that the worker must store, or of the helper's reply. Empty if there is none.
    var result: [UInt8] = []
    var measurement: RunMeasurement?

    init(_ kind: Kind, answer: Answer = .acknowledge, text: String = "") {
        self.kind = kind
        self.answer = answer
        self.text = text
    }

    /// Decodes a result. Returns nil if the frame is malformed.
    init?(_ frame: inout PoolFrameReader) {
        guard let kind = frame.byte().flatMap(Kind.init),
            let answer = frame.byte().flatMap(Answer.init),
            let delay = frame.uint32(),
            let text = frame.text(),
            let traceback = frame.text(),
            let result = frame.content()
        else { return nil }

        self.init(kind, answer: answer, text: text)
        self.delay = kind == .throttled ? .milliseconds(delay) : .seconds(delay)
        self.traceback = traceback
        self.result = result
        measurement = RunMeasurement(&frame)
    }

    /// The report for the settlement. Python has already stored the state, continued the workflow and logged the
    /// outcome, unless it has passed a `result` to the worker.
    var report: RunReport {
        let reason: DeadLetterReason = kind == .undecodable ? .undecodable : .rejected
        let record = RunReport.Record(text: text, traceback: traceback, deadLetter: answer == .reject ? reason : nil)
        return RunReport(outcome, record: record)
    }

    private var outcome: Outcome {
        var exception: ExceptionRecord {
            ExceptionRecord(type: String(text.prefix { $0 != "(" }), message: [.string(text)])
        }
        return switch kind {
        case .rejected where answer == .requeue: .rejected(TaskRejected(text, requeue: true))
        // Celery requeues only a task whose process was lost or killed.
        case _ where answer == .requeue: .crashed(text)
        case .succeeded: .succeeded(result)
        case .rejected: .rejected(TaskRejected(text, requeue: false))
        case .failed, .undecodable, .exited, .unstored: .failed(exception, traceback: traceback)
        case .retried: .retry(after: delay, exception, traceback: traceback)
        case .throttled: Throttled(delay).outcome(traceback: traceback)
        case .ignored: .ignored
        case .revoked: .revoked(reason: text)
        }
    }
}
