import Testing
import Tracing

@testable import ChardTelemetry

/// What waits to be sent.
struct SpanBufferTests {
    private var span: SpanRecord {
        SpanRecord(
            identity: TraceContext(traceID: .random(), spanID: 1, isSampled: true),
            parentID: 0,
            name: "x",
            kind: .internal,
            start: 1
        )
    }

    @Test func theFirstIsToldApart() {
        let buffer = SpanBuffer()
        #expect(buffer.isEmpty && buffer.add(span) && !buffer.add(span) && !buffer.isEmpty)
        #expect(buffer.take().map(\.count) == [2])
        #expect(buffer.isEmpty && buffer.take().isEmpty && buffer.add(span))
    }

    @Test func beyondTheBoundSpansAreDroppedAndCountedUntilOthersAreSent() {
        let buffer = SpanBuffer(limit: 200, batchSize: 100)
        for _ in 0..<20 { _ = buffer.add(span) }
        let batches = buffer.take()
        let kept = batches.reduce(0) { $0 + $1.count }
        #expect(batches.count > 1 && kept < 20 && buffer.takeDropped() == 20 - kept && buffer.takeDropped() == 0)
        // They still take room while they are on their way.
        _ = buffer.add(span)
        #expect(buffer.takeDropped() == 1)
        for batch in batches { buffer.settled(batch) }
        #expect(buffer.add(span) && buffer.takeDropped() == 0)
    }

    @Test func whatAReceiverAnswers() {
        #expect(OTLPReceiver.answer(200, retryAfter: nil, "") == .accepted)
        #expect(OTLPReceiver.answer(503, retryAfter: 7, "") == .busy("the receiver returned HTTP 503", after: .seconds(7)))
        #expect(OTLPReceiver.answer(429, retryAfter: nil, "") == .busy("the receiver returned HTTP 429", after: nil))
        #expect(OTLPReceiver.answer(400, retryAfter: nil, "bad\nspan") == .refused("the receiver returned HTTP 400: badspan"))
    }

    @Test func whatAReceiverRejects() throws {
        let partial = [0x08, 7, 0x12, 3] + Array("old".utf8)
        let found = try #require(PartialSuccess([0x0A, UInt8(partial.count)] + partial))
        #expect(found.rejected == 7 && found.message == "old")
        for nothing: [UInt8] in [[], [0x0A, 0], [0x0A, 2, 0x08, 0], Array("{}".utf8), [0x0A, 200, 1], [0xFF]] {
            #expect(PartialSuccess(nothing) == nil)
        }
    }
}
