import Tracing

/// All that is known of a span when it has ended.
struct SpanRecord: Sendable {
    var identity: TraceContext
    /// The parent's id; 0 for none.
    var parentID: UInt64
    var name: String
    var kind: SpanKind
    /// Nanoseconds since 1970, UTC.
    var start: UInt64
    var end: UInt64 = 0
    var attributes: SpanAttributes = [:]
    var events: [SpanEvent] = []
    var droppedEvents = 0
    var links: [SpanLink] = []
    var status: SpanStatus?

    /// As many events as OpenTelemetry's SDKs keep of one span.
    private static let mostEvents = 128

    mutating func add(_ event: SpanEvent) {
        if events.count < Self.mostEvents { events.append(event) } else { droppedEvents += 1 }
    }
}
