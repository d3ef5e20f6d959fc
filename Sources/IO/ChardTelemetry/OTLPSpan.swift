import ChardIO
import Synchronization
public import Tracing

/// A span that is sent when it has ended, if its trace is recorded.
public final class OTLPSpan: Tracing.Span {
    public let context: ServiceContext
    private let exporter: SpanExporter
    /// Nil when nobody records it, or no more.
    private let record: Mutex<SpanRecord?>

    init(_ record: SpanRecord?, context: ServiceContext, exporter: SpanExporter) {
        self.context = context
        self.exporter = exporter
        self.record = Mutex(record)
    }

    public var isRecording: Bool { record.withLock { $0 != nil } }

    public var operationName: String {
        get { record.withLock { $0?.name ?? "" } }
        set { record.withLock { $0?.name = newValue } }
    }

    public var attributes: SpanAttributes {
        get { record.withLock { $0?.attributes ?? [:] } }
        set { record.withLock { $0?.attributes = newValue } }
    }

    public func setStatus(_ status: SpanStatus) { record.withLock { $0?.status = status } }

    public func addEvent(_ event: SpanEvent) { record.withLock { $0?.add(event) } }

    public func addLink(_ link: SpanLink) { record.withLock { $0?.links.append(link) } }

    /// Adds the event `exception` (https://opentelemetry.io/docs/specs/semconv/exceptions/exceptions-spans/).
    public func recordError<Instant: TracerInstant>(
        _ error: any Error,
        attributes: SpanAttributes,
        at instant: @autoclosure () -> Instant
    ) {
        var all: SpanAttributes = [
            "exception.type": .string(ErrorName.of(error)), "exception.message": .string("\(error)"),
        ]
        all.merge(attributes)
        addEvent(SpanEvent(name: "exception", at: instant(), attributes: all))
    }

    public func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        let ended = record.withLock { record in
            defer { record = nil }
            return record
        }
        guard var ended else { return }
        ended.end = instant().nanosecondsSinceEpoch
        exporter.add(ended)
    }
}
