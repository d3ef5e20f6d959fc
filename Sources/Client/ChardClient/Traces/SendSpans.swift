import CeleryProtocol
import Tracing

/// The spans `apply_async/NAME` of messages that are sent together, each from when it is written until the broker has
/// confirmed all of them; with the attributes that OpenTelemetry's instrumentation of Celery gives them.
package final class SendSpans {
    private let tracer: any Tracer
    private var spans: [any Tracing.Span] = []

    /// Nil when nothing is traced.
    private init?() {
        guard !(InstrumentationSystem.instrument is NoOpInstrument) else { return nil }
        tracer = InstrumentationSystem.tracer
    }

    /// Runs what writes and publishes messages; it gets nil when nothing is traced.
    package static func during<Value>(_ send: (SendSpans?) async throws -> Value) async throws -> Value {
        guard let spans = SendSpans() else { return try await send(nil) }
        defer { for span in spans.spans { span.end() } }
        do {
            return try await send(spans)
        } catch {
            for span in spans.spans {
                span.recordError(error)
                span.setStatus(SpanStatus(code: .error, message: "\(error)"))
            }
            throw error
        }
    }

    /// Begins the span of a message, and writes into its headers that what becomes of it belongs to that.
    package func begin(_ draft: inout TaskMessage.Draft, exchange: String = "", routingKey: String) {
        let span = tracer.startSpan("apply_async/\(draft.task)", ofKind: .producer)
        spans.append(span)
        draft.traceHeaders = TraceHeaders(span.context).entries
        guard span.isRecording else { return }
        var attributes: SpanAttributes = [
            "celery.action": "apply_async", "celery.task_name": .string(draft.task),
            "messaging.message.id": .string(draft.id), "messaging.destination": .string(routingKey),
            "messaging.destination_kind": "queue",
        ]
        if !exchange.isEmpty { attributes["celery.exchange"] = exchange }
        if draft.retries > 0 { attributes["celery.retries"] = draft.retries }
        span.attributes = attributes
    }
}
