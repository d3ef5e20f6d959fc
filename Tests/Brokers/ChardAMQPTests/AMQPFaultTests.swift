import Synchronization
import Testing

@testable import ChardAMQP

/// What the operator of the broker may do to a publisher.
@Suite(.disabled(if: BrokerUnderTest.isUncontrolled, BrokerUnderTest.controlReason), .timeLimit(.minutes(5)))
struct AMQPFaultTests {
    private let queue = BrokerUnderTest.name()

    @Test func publishesUnderWaySurviveAClosedConnection() async throws {
        let lines = LogLines()
        try await BrokerUnderTest.publisher(connectionName: queue, logger: lines.logger) { publisher in
            _ = try await publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.declareQueue(queue, durable: false, channel: channel)
            }
            let publishing = Task {
                var count = 0
                while !Task.isCancelled {
                    try await publisher.publish((0..<500).map { .to(queue, "\($0)") }, timeout: .seconds(20))
                    count += 500
                }
                return count
            }
            let closed = try await BrokerUnderTest.toConnections(
                named: queue,
                "rabbit_networking:close_connection(P, \"by the test\")"
            )
            #expect(closed == 1)
            #expect(await lines.wait(for: "320 CONNECTION_FORCED - by the test"))
            publishing.cancel()
            let confirmed = try await publishing.value
            try await publisher.publish(.to(queue))
            #expect(try await publisher.messageCount(queue) > confirmed)
            try await publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.deleteQueue(queue, channel: channel)
            }
        }
    }

    /// Its socket stays open and its heartbeats come, but it reads nothing.
    @Test func aBrokerThatConfirmsNothingIsLeft() async throws {
        let lines = LogLines()
        let marks = Counter()
        try await BrokerUnderTest.publisher(
            connectionName: queue,
            confirmPatience: .seconds(1),
            logger: lines.logger,
            marked: marks.count
        ) { publisher in
            try await publisher.declareOwnQueue(queue)
            #expect(try await hang() == 1)
            try await publisher.publish(.to(queue), timeout: .seconds(40))
            #expect(await lines.wait(for: "no confirm for"))
            #expect(marks.value == 1, "only what may have arrived is marked")
        }
    }

    /// librabbitmq would wait in the middle of the message for as long as the broker reads nothing.
    @Test func aLargeMessageKeepsItsTimeLimit() async throws {
        let lines = LogLines()
        try await BrokerUnderTest.publisher(connectionName: queue, logger: lines.logger) { publisher in
            try await publisher.declareOwnQueue(queue)
            #expect(try await hang() == 1)
            let large = BrokerMessage.to(queue, String(repeating: "x", count: 40 << 20))
            let error = await #expect(throws: AMQPError.self) {
                try await publisher.publish(large, timeout: .seconds(1))
            }
            #expect(error?.code == .timedOut && error?.reason.contains("did not accept all the data") == true)
            // Over another connection.
            try await publisher.publish(.to(queue), timeout: .seconds(40))
        }
    }

    /// The broker's memory alarm as it reaches this connection alone, so that other tests go on.
    @Test func aBlockedBrokerIsSaidWhenTheTimeIsOver() async throws {
        let lines = LogLines()
        try await BrokerUnderTest.publisher(connectionName: queue, logger: lines.logger) { publisher in
            try await publisher.declareOwnQueue(queue)
            #expect(try await alarm(true) == 1)
            // The broker blocks a connection when it publishes; this first one may still be taken.
            try? await publisher.publish(.to(queue), timeout: .seconds(1))
            #expect(await lines.wait(for: "has blocked publishing"))
            let error = await #expect(throws: AMQPError.self) {
                try await publisher.publish(.to(queue), timeout: .milliseconds(200))
            }
            #expect(error?.code == .blocked)
            let waiting = Task { try await publisher.publish(.to(queue), timeout: .seconds(90)) }

            var copy = BrokerMessage.to(queue)
            copy.waitsForRoom = false
            let refusal = await publisher.failures(of: [copy], timeout: .seconds(3600)).first?.error
            #expect(refusal?.code == .blocked && refusal?.wasNotSent == true)
            try await publisher.perform(onAnyConnection: true) { (connection, channel) throws(AMQPError) in
                try connection.declareExchange("amq.direct", passive: true, channel: channel)
            }
            #expect(try await alarm(false) == 1)
            try await waiting.value
        }
    }

    /// It hangs before this returns, and for longer than rabbitmqctl takes to end on a busy machine.
    private func hang() async throws -> Int {
        let action = "begin sys:suspend(P), spawn(fun() -> timer:sleep(60000), sys:resume(P) end) end"
        return try await BrokerUnderTest.toConnections(named: queue, action)
    }

    private func alarm(_ isOn: Bool) async throws -> Int {
        try await BrokerUnderTest.toConnections(named: queue, "P ! {conserve_resources, memory, \(isOn)}")
    }
}

/// Counts the messages that are sent again.
private final class Counter: Sendable {
    private let number = Mutex(0)

    var value: Int { number.withLock(\.self) }

    func count(_ properties: [UInt8]) -> [UInt8] {
        number.withLock { $0 += 1 }
        return properties
    }
}
