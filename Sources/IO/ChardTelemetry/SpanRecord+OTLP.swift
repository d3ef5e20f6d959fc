import Tracing

/// OTLP's messages, by the numbers of their fields (`opentelemetry/proto/trace/v1/trace.proto`, `common.proto`).
extension SpanRecord {
    /// The longest text that is sent, in bytes; the rest is cut off.
    private static let longestText = 16_384

    /// Appends the span as an element of `ScopeSpans.spans`.
    func write(into writer: inout ProtobufWriter) {
        writer.add(2) { span in
            span.add(1, words: identity.traceID.high, identity.traceID.low)
            span.add(2, words: identity.spanID)
            span.add(3, identity.state)
            if parentID != 0 { span.add(4, words: parentID) }
            span.add(5, name)
            span.add(6, kind.number)
            span.add(7, fixed: start)
            span.add(8, fixed: end)
            Self.write(attributes, 9, into: &span)
            for event in events { Self.write(event, into: &span) }
            span.add(12, droppedEvents)
            for link in links { Self.write(link, into: &span) }
            if let status { Self.write(status, into: &span) }
        }
    }

    private static func write(_ event: SpanEvent, into span: inout ProtobufWriter) {
        span.add(11) { writer in
            writer.add(1, fixed: event.nanosecondsSinceEpoch)
            writer.add(2, event.name)
            write(event.attributes, 3, into: &writer)
        }
    }

    private static func write(_ link: SpanLink, into span: inout ProtobufWriter) {
        guard let identity = link.context.trace else { return }
        span.add(13) { writer in
            writer.add(1, words: identity.traceID.high, identity.traceID.low)
            writer.add(2, words: identity.spanID)
            writer.add(3, identity.state)
            write(link.attributes, 4, into: &writer)
        }
    }

    private static func write(_ status: SpanStatus, into span: inout ProtobufWriter) {
        span.add(15) { writer in
            writer.add(2, cut(status.message ?? ""))
            writer.add(3, status.code == .ok ? 1 : 2)
        }
    }

    /// A list of `KeyValue`.
    static func write(_ attributes: SpanAttributes, _ field: UInt64, into writer: inout ProtobufWriter) {
        // swift-format-ignore: ReplaceForEachWithForLoop
        attributes.forEach { name, value in
            writer.add(field) { pair in
                pair.add(1, name)
                pair.add(2) { write(value, into: &$0) }
            }
        }
    }

    /// An `AnyValue`.
    private static func write(_ value: SpanAttribute, into writer: inout ProtobufWriter) {
        switch value {
        case .string(let text): writer.choose(1, cut(text))
        case .bool(let flag): writer.choose(2, flag ? 1 : 0)
        case .int32(let number): writer.choose(3, Int64(number))
        case .int64(let number): writer.choose(3, number)
        case .double(let number): writer.choose(4, fixed: number.bitPattern)
        case .stringConvertible(let value): writer.choose(1, cut("\(value)"))
        case .stringArray(let elements): write(elements.map { .string($0) }, into: &writer)
        case .boolArray(let elements): write(elements.map { .bool($0) }, into: &writer)
        case .int32Array(let elements): write(elements.map { .int32($0) }, into: &writer)
        case .int64Array(let elements): write(elements.map { .int64($0) }, into: &writer)
        case .doubleArray(let elements): write(elements.map { .double($0) }, into: &writer)
        case .stringConvertibleArray(let elements): write(elements.map { .string("\($0)") }, into: &writer)
        default: break
        }
    }

    /// An `ArrayValue`.
    private static func write(_ elements: [SpanAttribute], into writer: inout ProtobufWriter) {
        writer.add(5) { array in
            for element in elements { array.add(1) { write(element, into: &$0) } }
        }
    }

    private static func cut(_ text: String) -> String {
        guard text.utf8.count > longestText else { return text }
        return String(decoding: text.utf8.prefix(longestText), as: UTF8.self) + "…"
    }
}

extension SpanKind {
    fileprivate var number: Int {
        switch self {
        case .internal: 1
        case .server: 2
        case .client: 3
        case .producer: 4
        case .consumer: 5
        }
    }
}
