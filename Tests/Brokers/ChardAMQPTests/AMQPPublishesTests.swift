import Testing

@testable import ChardAMQP
@testable import ChardIO

/// The bytes of messages: AMQP 0-9-1 §4.2.3 and §4.2.6, and basic.publish in its §1.8.3.7.
struct AMQPPublishesTests {
    private let later = MonotonicTime(nanoseconds: 7)

    @Test func frames() {
        var publishes = AMQPPublishes()
        let message = BrokerMessage(exchange: "ab", routingKey: "q", properties: [0x10, 0, 2], body: [9, 8, 7])
        let isIn = publishes.append(message, channel: 0x0102, frameMax: 4096, until: later)
        #expect(isIn)
        #expect(
            publishes.bytes == [
                1, 1, 2, 0, 0, 0, 12, 0, 60, 0, 40, 0, 0, 2, 97, 98, 1, 113, 1, 0xCE,
                2, 1, 2, 0, 0, 0, 15, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0x10, 0, 2, 0xCE,
                3, 1, 2, 0, 0, 0, 3, 9, 8, 7, 0xCE,
            ]
        )
        #expect(publishes.deadline == later)
        publishes.removeAll()
        #expect(publishes.bytes.isEmpty && publishes.deadline == .distantFuture)
    }

    @Test func aBodyOfSeveralFramesAndOneOfNone() {
        var publishes = AMQPPublishes()
        let two = BrokerMessage(exchange: "", routingKey: "", mandatory: false, properties: [], body: Array(0..<30))
        let isIn = publishes.append(two, channel: 1, frameMax: 32, until: later)
        #expect(isIn)
        let first = [3, 0, 1, 0, 0, 0, 24] + Array(UInt8(0)..<24) + [0xCE]
        #expect(publishes.bytes.suffix(46) == first + [3, 0, 1, 0, 0, 0, 6, 24, 25, 26, 27, 28, 29, 0xCE])
        publishes.removeAll()
        let none = BrokerMessage(exchange: "", routingKey: "", properties: [], body: [])
        let isInToo = publishes.append(none, channel: 1, frameMax: 4096, until: later)
        #expect(isInToo)
        #expect(publishes.bytes.suffix(14) == [60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xCE])
    }

    @Test func whatMustGoByTheLibrary() {
        var publishes = AMQPPublishes()
        func takes(_ message: BrokerMessage) -> Bool {
            publishes.append(message, channel: 1, frameMax: 4096, until: later)
        }
        let long = String(repeating: "x", count: 256)
        #expect(!takes(BrokerMessage(exchange: long, routingKey: "", properties: [], body: [])))
        #expect(!takes(BrokerMessage(exchange: "", routingKey: long, properties: [], body: [])))
        #expect(
            !takes(BrokerMessage(exchange: "", routingKey: "", properties: Array(repeating: 0, count: 4077), body: []))
        )
        #expect(
            !takes(
                BrokerMessage(exchange: "", routingKey: "", properties: [], body: Array(repeating: 0, count: 65_537))
            )
        )
        #expect(publishes.bytes.isEmpty && publishes.deadline == .distantFuture)
    }
}
