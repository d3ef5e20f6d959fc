public import Logging
public import Tracing

/// Records spans and sends them by OTLP; traces go on over W3C's headers `traceparent` and `tracestate`.
///
/// Give it to `InstrumentationSystem.bootstrap`, and let it `flush` before the process ends.
public final class OTLPTracer: Tracer {
    private let exporter: SpanExporter
    private let sampler: TraceSampler

    public init(_ options: OTLPOptions, logger: Logger) {
        exporter = SpanExporter(options, logger: logger)
        sampler = TraceSampler(share: options.sample)
    }

    public func startSpan<Instant: TracerInstant>(
        _ operationName: String,
        context: @autoclosure () -> ServiceContext,
        ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant,
        function: String,
        file fileID: String,
        line: UInt
    ) -> OTLPSpan {
        var context = context()
        let parent = context.trace
        let traceID = parent?.traceID ?? .random()
        let identity = TraceContext(
            traceID: traceID,
            spanID: .random(in: 1 ... .max),
            isSampled: sampler.samples(traceID, parent: parent),
            state: parent?.state ?? ""
        )
        context.trace = identity
        guard identity.isSampled else { return OTLPSpan(nil, context: context, exporter: exporter) }
        let record = SpanRecord(
            identity: identity,
            parentID: parent?.spanID ?? 0,
            name: operationName,
            kind: kind,
            start: instant().nanosecondsSinceEpoch
        )
        return OTLPSpan(record, context: context, exporter: exporter)
    }

    /// Sends what has ended; returns when that is done, at the latest after `limit`.
    public func flush(within limit: Duration) async { await exporter.flush(within: limit) }

    /// Sends what has ended without waiting for it.
    public func forceFlush() {
        let exporter = exporter
        Task.detached { await exporter.flush(within: .seconds(10)) }
    }

    public func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier,
        into context: inout ServiceContext,
        using extractor: Extract
    ) where Extract.Carrier == Carrier {
        guard let parent = extractor.extract(key: TraceContext.parentHeader, from: carrier) else { return }
        let state = extractor.extract(key: TraceContext.stateHeader, from: carrier)
        if let trace = TraceContext(parent: parent, state: state) { context.trace = trace }
    }

    public func inject<Carrier, Inject: Injector>(
        _ context: ServiceContext,
        into carrier: inout Carrier,
        using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let trace = context.trace else { return }
        injector.inject(trace.parentText, forKey: TraceContext.parentHeader, into: &carrier)
        if !trace.state.isEmpty { injector.inject(trace.state, forKey: TraceContext.stateHeader, into: &carrier) }
    }
}
