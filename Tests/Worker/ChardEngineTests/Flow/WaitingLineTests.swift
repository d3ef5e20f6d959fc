import CeleryProtocol
import ChardIO
import ChardTestSettings
import Testing

@testable import ChardEngine

struct WaitingLineTests {
    private let now = MonotonicTime(nanoseconds: 1)

    @Test func aMessageInMemoryWaitsForAnExpectedOne() throws {
        var line = WaitingLine()
        line.expectMessages()
        #expect(line.isWaiting, "or a gate would pass a later message")
        line.hold(TestRun.make(try .sample { $0.id = "later" }), until: .distantFuture)
        let isCalledEarly = line.beginCall(at: now)
        line.expectsMessages = false
        let isCalled = line.beginCall(at: now)
        #expect(!isCalledEarly && isCalled)
    }

    @Test func parkedMessagesDoNotWaitForAnExpectedOne() {
        var line = WaitingLine()
        line.holdingQueue = 0
        line.expectMessages()
        let isCalled = line.beginCall(at: now)
        #expect(isCalled)
    }
}
