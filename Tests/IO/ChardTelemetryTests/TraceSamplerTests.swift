import Testing

@testable import ChardTelemetry

/// Which traces are recorded.
struct TraceSamplerTests {
    private func id(_ low: UInt64) -> TraceContext.TraceID { TraceContext.TraceID(high: .max, low: low) }

    @Test func theShareDecidesByTheIDAsInPython() {
        let quarter = TraceSampler(share: 0.25)
        #expect(quarter.samples(id(1 << 62 - 1 << 20), parent: nil) && !quarter.samples(id(1 << 62), parent: nil))
        let (none, all) = (TraceSampler(share: 0), TraceSampler(share: 1))
        for low: UInt64 in [1, 1 << 63, .max] {
            #expect(!none.samples(id(low), parent: nil) && all.samples(id(low), parent: nil))
        }
    }

    @Test func aParentDecidesForItsChildren() {
        for isSampled in [true, false] {
            let parent = TraceContext(traceID: id(1), spanID: 1, isSampled: isSampled)
            for share in [0, 0.5, 1] {
                #expect(TraceSampler(share: share).samples(id(1), parent: parent) == isSampled)
            }
        }
    }
}
