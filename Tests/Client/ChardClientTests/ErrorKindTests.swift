import ChardAMQP
import Testing

@testable import ChardClient

struct ErrorKindTests {
    private func kind(_ code: AMQPError.Code, _ reason: String = "") -> ErrorKind {
        ErrorKind(AMQPError(code, attempt: "publishing", reason: reason))
    }

    /// One that names no exchange of this broker never comes through; a queue whose node is down does, in time.
    @Test func whatIsNotFound() {
        #expect(kind(.channelClosed(404), "the broker said 404 NOT_FOUND - no exchange 'x' in vhost '/'") == .final)
        #expect(kind(.channelClosed(404), "the broker said 404 NOT_FOUND - no queue 'x' in vhost '/'").needsOperator)
        #expect(kind(.channelClosed(404), "home node 'a@b' of durable queue 'x' is down or inaccessible") == .transient)
    }

    @Test func theOthers() {
        for code in [AMQPError.Code.accessRefused, .blocked, .channelClosed(403), .unroutable] {
            #expect(kind(code).needsOperator, "\(code)")
        }
        for code in [AMQPError.Code.invalid, .channelClosed(406)] { #expect(kind(code) == .final, "\(code)") }
        for code in [AMQPError.Code.unreachable, .connectionLost(320), .heartbeatMissed, .timedOut, .nacked] {
            #expect(kind(code) == .transient, "\(code)")
        }
    }
}
