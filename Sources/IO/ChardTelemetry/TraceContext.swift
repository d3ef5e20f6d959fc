import Tracing

/// Which span of which trace: what W3C Trace Context carries from one process to the next.
struct TraceContext: Sendable, Hashable {
    /// 16 random bytes, never all zero.
    struct TraceID: Sendable, Hashable {
        var high: UInt64
        var low: UInt64

        static func random() -> Self { Self(high: .random(in: 1 ... .max), low: .random(in: 1 ... .max)) }
    }

    var traceID: TraceID
    /// Never zero.
    var spanID: UInt64
    /// Whether the trace is recorded.
    var isSampled: Bool
    /// What other tracers keep in `tracestate`, passed on as it came; empty for nothing.
    var state = ""
}

extension ServiceContext {
    private enum Key: ServiceContextKey {
        typealias Value = TraceContext
        static var nameOverride: String? { "trace" }
    }

    /// The span that new ones are children of.
    var trace: TraceContext? {
        get { self[Key.self] }
        set { self[Key.self] = newValue }
    }
}
