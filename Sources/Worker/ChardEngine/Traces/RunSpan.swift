import CeleryProtocol
import Tracing

/// The span `run/NAME` of one run of a task, with the attributes that OpenTelemetry's instrumentation of Celery gives it
/// (`opentelemetry/instrumentation/celery/__init__.py`, `utils.py`).
final class RunSpan: Sendable {
    /// Nil if the Python app records the span.
    private let span: (any Tracing.Span)?
    /// What the task calls and sends belongs to this.
    let context: ServiceContext

    /// Begins it, as a child of the span that sent the message.
    init(_ run: TaskRun, hostname: String, isRecordedByApp: Bool) {
        let message = run.message
        var parent = ServiceContext.topLevel
        InstrumentationSystem.instrument.extract(message, into: &parent, using: MessageExtractor())
        guard !isRecordedByApp else {
            span = nil
            context = parent
            return
        }
        let span = InstrumentationSystem.tracer.startSpan("run/\(message.task)", context: parent, ofKind: .consumer)
        if span.isRecording { span.attributes = Self.attributes(message, hostname: hostname) }
        self.span = span
        context = span.context
    }

    /// The trace's id as 32 digits; nil when it is not recorded, or the program's own tracer does not use W3C's headers.
    var traceID: String? {
        guard let parent = TraceHeaders(context).entries.first(where: { $0.name == "traceparent" })?.value,
            parent.utf8.count >= 55, span?.isRecording ?? parent.hasSuffix("-01")
        else { return nil }
        return String(parent.dropFirst(3).prefix(32))
    }

    func end() { span?.end() }

    private static func attributes(_ message: TaskMessage, hostname: String) -> SpanAttributes {
        let info = message.deliveryInfo
        var attributes: [String: SpanAttribute] = [
            "celery.action": "run", "celery.task_name": .string(message.task), "celery.hostname": .string(hostname),
            "messaging.message.id": .string(message.id), "messaging.destination": .string(info.routingKey),
            "celery.delivery_info": .string(
                "{'exchange': '\(info.exchange)', 'routing_key': '\(info.routingKey)', 'priority': \(message.priority), "
                    + "'redelivered': \(info.redelivered ? "True" : "False")}"
            ),
        ]
        if let id = message.correlationID { attributes["messaging.conversation_id"] = .string(id) }
        if let replyTo = message.replyTo { attributes["celery.reply_to"] = .string(replyTo) }
        if message.retries > 0 { attributes["celery.retries"] = .int(Int64(message.retries)) }
        if let eta = message.eta { attributes["celery.eta"] = .string(eta.iso) }
        if let expires = message.expires { attributes["celery.expires"] = .string(expires.iso) }
        if message.hardTimeLimit != nil || message.softTimeLimit != nil {
            let limits = [message.hardTimeLimit, message.softTimeLimit]
            attributes["celery.timelimit"] = .stringArray(limits.map { $0.map { "\($0)" } ?? "" })
        }
        return SpanAttributes(attributes)
    }

    // MARK: The outcome

    func record(_ outcome: Outcome) {
        guard let span, span.isRecording else { return }
        switch outcome {
        case .succeeded: set("SUCCESS")
        case .failed(let exception, let traceback):
            set("FAILURE")
            record(exception, traceback)
            fail(exception.pythonString)
        case .retry(let delay, let exception, let traceback):
            set("RETRY")
            let cause = exception.map { ": \($0.pythonRepr)" } ?? ""
            span.attributes["celery.retry.reason"] = "Retry in \(delay.secondsText)s\(cause)"
            if let exception { record(exception, traceback) }
        case .rejected(let rejected):
            set("REJECTED")
            fail(rejected.reason)
        case .ignored, .replaced: set("IGNORED")
        case .revoked(let reason):
            set("REVOKED")
            span.attributes["celery.revoked.reason"] = reason
            fail(reason)
        case .crashed(let reason): record(.rejected(TaskRejected(reason, requeue: true)))
        case .notStarted: fail("the worker stopped before the task started; the broker will redeliver the message")
        case .cancelled: fail("cancelled because the connection was lost; the broker will redeliver the message")
        case .interrupted: fail("stopped by the worker's shutdown; the broker will redeliver the message")
        }
    }

    private func set(_ state: String) { span?.attributes["celery.state"] = state }

    private func fail(_ text: String) { span?.setStatus(SpanStatus(code: .error, message: text)) }

    private func record(_ exception: ExceptionRecord, _ traceback: String) {
        let attributes: SpanAttributes = [
            "exception.type": .string(exception.className), "exception.message": .string(exception.pythonString),
            "exception.stacktrace": .string(traceback),
        ]
        span?.addEvent(SpanEvent(name: "exception", attributes: attributes))
    }
}
