import CeleryProtocol
import ChardAMQP
import ChardCrypto
import ChardRedis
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

    @Test func aRefusalOfEveryMessageIsNotFinal() {
        let error = AMQPError(.invalid, attempt: "publishing", reason: "the publisher was stopped")
        #expect(ErrorKind(error.affectingAllMessages) == .transient)
    }

    @Test func badDataIsFinal() {
        #expect(ErrorKind(DecryptionError.damaged) == .final)
        #expect(ErrorKind(CeleryError.unencodable("too large")) == .final)
        let error = #expect(throws: JSONError.self) { try JSONParser.parse(Array("[".utf8)) }
        #expect(error.map { ErrorKind($0) } == .final)
    }

    @Test func noErrorOfAStoreIsFinal() {
        let errors: [any Error] = [
            RedisError.closed, RedisError.cancelled, RedisError.tooManyCalls(limit: 1), RedisError.transactionAborted,
            RedisError.protocolError(endpoint: "redis", reason: "no number"), DecryptionError.missingKey(id: "1"),
            CeleryError.timedOut("asking"), CancellationError(),
        ]
        for error in errors { #expect(ErrorKind(error) != .final, "\(error)") }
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
