import CeleryProtocol
import ChardIO
import Tracing

/// The headers by which a trace goes from one process to the next: `traceparent` and `tracestate`, or those of the
/// program's own tracer.
package struct TraceHeaders: Sendable {
    package var entries: [(name: String, value: String)] = []

    package init(_ context: ServiceContext) {
        InstrumentationSystem.instrument.inject(context, into: &self, using: Access())
    }

    /// The context that they carry, for children of the span that they name.
    package var context: ServiceContext {
        var context = ServiceContext.topLevel
        InstrumentationSystem.instrument.extract(self, into: &context, using: Access())
        return context
    }

    private struct Access: Injector, Extractor {
        func inject(_ value: String, forKey key: String, into headers: inout TraceHeaders) {
            headers.entries.append((key, value))
        }

        func extract(key: String, from headers: TraceHeaders) -> String? {
            headers.entries.first { $0.name == key }?.value
        }
    }

    // MARK: As one text, for a child process

    package init(lines: String) {
        let lines = lines.split(ascii: "\n").map(String.init)
        entries = stride(from: 0, to: lines.count - 1, by: 2).map { (lines[$0], lines[$0 + 1]) }
    }

    package var lines: String { entries.map { "\($0.name)\n\($0.value)" }.joined(separator: "\n") }
}

/// Reads them from a message.
package struct MessageExtractor: Extractor {

    package init() {}
    package func extract(key: String, from message: TaskMessage) -> String? { message.header(key)?.stringValue }
}
