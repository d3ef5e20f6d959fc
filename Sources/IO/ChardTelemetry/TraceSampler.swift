/// Which traces are recorded: those whose parent is, and a share of those that begin here.
///
/// The decision depends on the trace's id alone and is that of OpenTelemetry's `TraceIdRatioBased` in Python, so
/// processes with the same share choose the same traces.
struct TraceSampler: Sendable {
    private let bound: Double

    /// - Parameter share: 0 (none) to 1 (all).
    init(share: Double) { bound = (share * 0x1p64).rounded() }

    func samples(_ id: TraceContext.TraceID, parent: TraceContext?) -> Bool {
        if let parent { return parent.isSampled }
        return bound >= 0x1p64 || Double(id.low) < bound
    }
}
