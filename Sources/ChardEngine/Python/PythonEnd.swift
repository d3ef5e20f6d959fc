import CeleryProtocol
import ChardIO

/// How a job ended in Python. The child has stored the state, continued the workflow and written the log, except for
/// a `result` that it hands over.
package struct PythonEnd: Sendable {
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
        /// No child has had the message. Never sent by Python.
        case notStarted
    }

    /// What Celery would do with the message.
    enum Answer: UInt8 {
        case acknowledge
        case requeue
        case reject
    }

    var kind: Kind
    var answer = Answer.acknowledge
    /// Until the next attempt of a retried task.
    var delay = Duration.zero
    /// Python's `repr` of the result or the exception.
    var text = ""
    var traceback = ""
    /// JSON: the result that the worker is to store, or the helper's reply. Empty for none.
    var result: [UInt8] = []

    init(_ kind: Kind, answer: Answer = .acknowledge, text: String = "") {
        self.kind = kind
        self.answer = answer
        self.text = text
    }

    init?(_ frame: inout PoolFrameReader) {
        guard let kind = frame.byte().flatMap(Kind.init), let answer = frame.byte().flatMap(Answer.init),
            let delay = frame.uint32(), let text = frame.text(), let traceback = frame.text(),
            let result = frame.content()
        else { return nil }
        self.init(kind, answer: answer, text: text)
        self.delay = .seconds(delay)
        self.traceback = traceback
        self.result = result
    }

    /// The outcome of a Swift task that counts the same in metrics and traces.
    var counterpart: Outcome {
        let exception = ExceptionRecord(type: String(text.prefix { $0 != "(" }), message: [.string(text)])
        return switch kind {
        case .succeeded: .succeeded([])
        case .failed, .undecodable, .exited, .unstored: .failed(exception, traceback: traceback)
        case .retried: .retry(after: delay, exception, traceback: traceback)
        case .rejected: .rejected(TaskRejected(text, requeue: answer == .requeue))
        case .ignored: .ignored
        case .revoked: .revoked(reason: text)
        case .notStarted: .interrupted
        }
    }
}

extension SettlementPlan {
    /// - Parameter keepsRejected: Whether the queue has a dead-letter queue.
    mutating func follow(_ end: PythonEnd, keepsRejected: Bool) {
        if !end.result.isEmpty { storing = .state(.success, result: end.result, traceback: nil) }
        switch end.answer {
        case .acknowledge: break
        case .requeue: if answer != .none || end.kind == .notStarted { answer = .requeue }
        case .reject:
            if keepsRejected {
                publication = .deadLetter(end.kind == .undecodable ? .undecodable : .rejected, end.text)
            }
        }
    }

    /// Leaves a rejected message to the queue's own dead-letter exchange, as Celery does, if the broker still has it.
    mutating func useDeadLetterExchange(of delivery: Delivery, after end: PythonEnd) {
        guard end.answer == .reject, answer == .acknowledge, delivery.hold == nil,
            delivery.lane.queue.arguments["x-dead-letter-exchange"] != nil
        else { return }
        (publication, answer) = (.none, .reject)
    }
}

extension EventSink {
    func ended(_ run: TaskRun, _ end: PythonEnd) {
        let id = run.message.id
        switch end.kind {
        case .succeeded: add(id, .succeeded(result: end.text, runtime: Double(run.elapsed(at: .now)) / 1e9))
        case .retried: add(id, .retried(exception: end.text, traceback: end.traceback))
        case .failed, .rejected, .undecodable, .exited, .unstored:
            guard end.answer != .requeue else { break }
            add(id, .failed(exception: end.text, traceback: end.traceback))
            reportIfMasked(run.message)
        case .revoked: ended(run, .revoked(reason: end.text))
        case .ignored: break
        case .notStarted: return
        }
        if end.answer != .acknowledge { rejected(run, requeue: end.answer == .requeue) }
    }
}
