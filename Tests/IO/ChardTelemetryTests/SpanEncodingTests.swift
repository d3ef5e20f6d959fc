import Testing
import Tracing

@testable import ChardTelemetry

/// The bytes are those that OpenTelemetry's own protobuf writes for the same (PyPI opentelemetry-proto 1.45.2).
struct SpanEncodingTests {
    private let identity = TraceContext(
        traceID: .init(high: 0x0102_0304_0506_0708, low: 0x090A_0B0C_0D0E_0F10),
        spanID: 0x1112_1314_1516_1718,
        isSampled: true,
        state: "a=b"
    )

    private func hex(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    @Test func aRequestWithAllOfASpan() {
        var span = SpanRecord(
            identity: identity,
            parentID: 0x2122_2324_2526_2728,
            name: "run/x",
            kind: .consumer,
            start: 1_000_000_000
        )
        span.end = 2_000_000_001
        span.attributes = ["n": -1]
        span.status = SpanStatus(code: .error, message: "oh")
        let time = DefaultTracerClock.Timestamp(nanosecondsSinceEpoch: 1_500_000_000)
        let long: SpanAttributes = ["exception.message": .string(String(repeating: "x", count: 200))]
        span.add(SpanEvent(name: "exception", at: time, attributes: long))
        var linked = ServiceContext.topLevel
        linked.trace = identity
        span.links = [SpanLink(context: linked, attributes: [:])]
        let buffer = SpanBuffer()
        #expect(buffer.add(span))
        var options = OTLPOptions(url: "http://localhost")
        options.resource = ["service.name": "chard"]
        let request = OTLPReceiver(options).request(buffer.take()[0])
        let x = String(repeating: "78", count: 200)
        #expect(
            hex(request)
                == "0aa8030a190a170a0c736572766963652e6e616d6512070a056368617264128a030a070a05636861726412fe020a100102030405"
                + "060708090a0b0c0d0e0f10120811121314151617181a03613d62220821222324252627282a0572756e2f7830053900ca9a3b0000"
                + "00004101943577000000004a100a016e120b18ffffffffffffffffff015af80109002f6859000000001209657863657074696f6e"
                + "1ae1010a11657863657074696f6e2e6d65737361676512cb010ac801\(x)"
                + "6a210a100102030405060708090a0b0c0d0e0f10120811121314151617181a03613d627a0612026f681802"
        )
    }

    @Test(arguments: [
        (SpanAttribute.string(""), "0a016b12020a00"), (.bool(false), "0a016b12021000"), (.bool(true), "0a016b12021001"),
        (.int64(0), "0a016b12021800"), (.double(1.5), "0a016b120921000000000000f83f"),
        (.double(0), "0a016b1209210000000000000000"), (.stringArray(["a", ""]), "0a016b120b2a090a030a01610a020a00"),
        (.int64Array([]), "0a016b12022a00"),
    ]) func aValueThatIsItsTypesDefaultIsStillThere(value: SpanAttribute, expected: String) {
        var writer = ProtobufWriter()
        SpanRecord.write(["k": value], 9, into: &writer)
        // The field's tag and length.
        #expect(hex(Array(writer.bytes.dropFirst(2))) == expected)
    }

    @Test func aSpanKeepsSomeEventsAndCountsTheRest() {
        var span = SpanRecord(identity: identity, parentID: 0, name: "x", kind: .internal, start: 1)
        for _ in 0..<130 { span.add("tick") }
        #expect(span.events.count == 128 && span.droppedEvents == 2)
    }
}
