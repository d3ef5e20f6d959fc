import Testing

@testable import ChardTelemetry

/// W3C Trace Context, `traceparent` and `tracestate`.
struct TraceContextTests {
    private let trace = "4bf92f3577b34da6a3ce929d0e0e4736"
    private let span = "00f067aa0ba902b7"

    @Test func whatIsReadIsWrittenAgain() throws {
        for flags in ["00", "01"] {
            let text = "00-\(trace)-\(span)-\(flags)"
            let context = try #require(TraceContext(parent: text, state: nil))
            #expect(context.parentText == text && context.isSampled == (flags == "01") && context.state.isEmpty)
        }
    }

    @Test func smallIDsKeepTheirZeros() throws {
        let text = "00-00000000000000000000000000000001-000000000000000a-01"
        #expect(try #require(TraceContext(parent: text, state: nil)).parentText == text)
    }

    @Test func laterVersionsMaySayMore() throws {
        for text in ["01-\(trace)-\(span)-01", "cc-\(trace)-\(span)-01-what-else", "00-\(trace)-\(span)-ff"] {
            let context = try #require(TraceContext(parent: text, state: nil), "\(text)")
            #expect(context.parentText == "00-\(trace)-\(span)-01")
        }
    }

    @Test func whatIsNoTraceparentIsIgnored() {
        let zeros = String(repeating: "0", count: 32)
        for text in [
            "", "00", "00-\(trace)-\(span)", "00-\(trace)-\(span)-1", "00-\(trace)-\(span)-01-more",
            "01-\(trace)-\(span)-01more", "ff-\(trace)-\(span)-01", "00-\(zeros)-\(span)-01",
            "00-\(trace)-\(zeros.prefix(16))-01", "00-\(trace.uppercased())-\(span)-01", "00-\(trace)-\(span)-0g",
            "00_\(trace)_\(span)_01", " 00-\(trace)-\(span)-01", "00-\(trace.dropLast())é-\(span)-01",
        ] {
            #expect(TraceContext(parent: text, state: "a=b") == nil, "\(text)")
        }
    }

    @Test(arguments: [
        "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE", "fw529a3039@dt=FfffffffK ; x, ,a=1", "a=1", "",
    ]) func aStateGoesOnAsItCame(state: String) {
        #expect(TraceContext(parent: "00-\(trace)-\(span)-01", state: state)?.state == state)
    }

    @Test func aMalformedStateIsDroppedAlone() {
        let many = (0..<33).map { "k\($0)=1" }.joined(separator: ",")
        for state in ["a", "=1", "a=", "A=1", "a=1,a=2", "a=b=c", "a=é", "a=1\n", many] {
            let context = TraceContext(parent: "00-\(trace)-\(span)-01", state: state)
            #expect(context?.state == "", "\(state)")
        }
    }
}
