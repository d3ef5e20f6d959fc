import ChardIO
import Synchronization
import Testing

@testable import ChardAMQP

/// Publishing to a real broker: what returns was taken, everything else throws.
@Suite(.disabled(if: BrokerUnderTest.isMissing, BrokerUnderTest.reason), .timeLimit(.minutes(5)))
struct AMQPPublisherTests {
    private let queue = BrokerUnderTest.name()

    @Test func tenThousandAreConfirmed() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            try await publisher.publish((0..<10_000).map { .to(queue, "\($0)") }, timeout: .seconds(30))
            #expect(try await publisher.messageCount(queue) == 10_000)
        }
    }

    @Test func aMessageThatNoQueueTakesIsUnroutable() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            let missing = BrokerUnderTest.name("missing")
            let routed = Task { try await publisher.publish([.to(queue), .to(queue)]) }
            let error = await #expect(throws: AMQPError.self) { try await publisher.publish(.to(missing)) }
            #expect(error?.code == .unroutable)
            #expect(error?.description.contains(missing) == true)
            try await routed.value
            var dropped = BrokerMessage.to(missing)
            dropped.mandatory = false
            try await publisher.publish(dropped)
            #expect(try await publisher.messageCount(queue) == 2)
        }
    }

    /// What comes back names no number of its own.
    @Test func ofThousandsOnlyThoseFailThatComeBack() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            let missing = BrokerUnderTest.name("missing")
            let failures = await publisher.failures(of: (0..<9000).map { .to($0 % 3 == 0 ? queue : missing) })
            #expect(Set(failures.map(\.error.code)) == [.unroutable])
            #expect(failures.map(\.index) == (0..<9000).filter { $0 % 3 != 0 })
            #expect(try await publisher.messageCount(queue) == 3000)
        }
    }

    /// Headers choose who comes back, and RabbitMQ 4 sorts them. It must not search them all for each.
    @Test func thoseWithHeadersAreKnownWhenTheyComeBack() async throws {
        func short(_ text: String) -> [UInt8] { [UInt8(text.utf8.count)] + text.utf8 }
        func message(_ number: Int) -> BrokerMessage {
            let kind: [UInt8] = [UInt8(ascii: "S"), 0, 0, 0, 1, UInt8(ascii: number % 2 == 0 ? "a" : "b")]
            let headers = short("retries") + [UInt8(ascii: "V")] + short("kind") + kind
            let properties = [0x24, 0, 0, 0, 0, UInt8(headers.count)] + headers + short("id \(number)")
            return BrokerMessage(exchange: queue, routingKey: queue, properties: properties, body: [])
        }
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            try await publisher.perform { [queue] (connection, channel) throws(AMQPError) in
                try connection.declareExchange(queue, type: "headers", autoDelete: true, channel: channel)
                let wanted: [String: QueueArgument] = ["x-match": .string("all"), "kind": .string("a")]
                try connection.bindQueue(queue, exchange: queue, routingKey: "", arguments: wanted, channel: channel)
            }
            let failures = await publisher.failures(of: (0..<8000).map(message))
            #expect(Set(failures.map(\.error.code)) == [.unroutable])
            #expect(failures.map(\.index) == (0..<8000).filter { $0 % 2 == 1 })
        }
    }

    @Test func anUnknownExchangeFailsAloneOnItsChannel() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            let missing = BrokerUnderTest.name("exchange")
            let outcomes = await withTaskGroup(of: AMQPError.Code?.self) { group in
                for index in 0..<101 {
                    var message = BrokerMessage.to(queue)
                    if index == 50 { message.exchange = missing }
                    group.addTask { [message] in
                        do throws(AMQPError) {
                            try await publisher.publish(message)
                            return nil
                        } catch {
                            return error.code
                        }
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }
            }
            #expect(outcomes.compactMap(\.self) == [.channelClosed(404)])
            // Nothing else was under way again because of it.
            #expect(try await publisher.messageCount(queue) == 100)
        }
    }

    /// The broker closes the channel for it, and tells nobody which of the others it has taken.
    @Test func aMessageThatIsRefusedRepeatsNoOther() async throws {
        try await BrokerUnderTest.publisher { publisher in
            // What is to be on disk first is confirmed late.
            _ = try await publisher.perform { [queue] (connection, channel) throws(AMQPError) in
                try connection.declareQueue(queue, channel: channel)
            }
            var messages = (0..<1901).map { _ in BrokerMessage.to(queue, String(repeating: "x", count: 8000)) }
            // Only the delivery mode: persistent.
            for index in messages.indices { messages[index].properties = [0x10, 0, 2] }
            // An internal exchange: nobody may publish to it.
            messages[1800].exchange = "amq.rabbitmq.trace"
            let failures = await publisher.failures(of: messages)
            #expect(failures.map(\.index) == [1800])
            #expect("\(failures.map(\.error))".contains("internal exchange"))
            #expect(try await publisher.messageCount(queue) == 1900)
            try await publisher.perform { [queue] (connection, channel) throws(AMQPError) in
                try connection.deleteQueue(queue, channel: channel)
            }
        }
    }

    @Test func anExchangeThatIsDeletedLaterIsMissedToo() async throws {
        try await BrokerUnderTest.publisher { publisher in
            let name = BrokerUnderTest.name("exchange")
            var message = BrokerMessage.to(queue)
            message.exchange = name
            message.mandatory = false
            for _ in 1...2 {
                try await publisher.perform { (connection, channel) throws(AMQPError) in
                    try connection.declareExchange(name, channel: channel)
                }
                try await publisher.publish(message)
                try await publisher.perform { (connection, channel) throws(AMQPError) in
                    try connection.deleteExchange(name, channel: channel)
                }
                for _ in 1...2 {
                    let error = await #expect(throws: AMQPError.self) { try await publisher.publish(message) }
                    #expect(error?.code == .channelClosed(404))
                    #expect(error?.description.contains("no exchange '\(name)'") == true)
                }
            }
        }
    }

    @Test func whatCannotBeSentFailsAtOnce() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            var malformed = BrokerMessage.to(queue)
            malformed.properties = [0xFF, 0xFE]
            for message in [.to(String(repeating: "x", count: 256)), malformed] {
                let error = await #expect(throws: AMQPError.self) { try await publisher.publish(message) }
                #expect(error?.code == .invalid)
            }
            try await publisher.publish(.to(queue))
            #expect(try await publisher.messageCount(queue) == 1)
        }
    }

    @Test func aRefusedDeclarationLeavesThePublisherUsable() async throws {
        try await BrokerUnderTest.publisher { publisher in
            try await publisher.declareOwnQueue(queue)
            let missing = BrokerUnderTest.name("missing")
            for count in 1...3 {
                let notFound = await #expect(throws: AMQPError.self) { try await publisher.messageCount(missing) }
                #expect(notFound?.code == .channelClosed(404))
                let different = await #expect(throws: AMQPError.self) {
                    try await publisher.declareOwnQueue(queue, ["x-max-length": .integer(1)])
                }
                #expect(different?.code == .channelClosed(406))
                try await publisher.publish(.to(queue))
                #expect(try await publisher.messageCount(queue) == count)
            }
        }
    }

    @Test func anotherBrokerOfTheListIsTaken() async throws {
        let real = try BrokerUnderTest.url
        var closed = real
        closed.host = "127.0.0.1"
        closed.port = 1
        try await BrokerUnderTest.publisher([closed, closed, real]) { publisher in
            try await publisher.declareOwnQueue(queue)
            try await publisher.publish(.to(queue))
        }
    }

    @Test func aRefusedLoginFailsAtOnceAndKeepsThePasswordToItself() async throws {
        var url = try BrokerUnderTest.url
        url.password = "not-the-password"
        try await BrokerUnderTest.publisher([url]) { publisher in
            let error = await #expect(throws: AMQPError.self) {
                try await publisher.publish(.to(queue), timeout: .seconds(50))
            }
            #expect(error?.code == .accessRefused)
            #expect(error?.debugDescription.contains(url.password) == false)
        }
    }

    @Test func aBrokerThatIsAwayIsSaidWhenTheTimeIsOver() async throws {
        var url = try BrokerUnderTest.url
        url.host = "127.0.0.1"
        url.port = 1
        try await BrokerUnderTest.publisher([url]) { publisher in
            let error = await #expect(throws: AMQPError.self) {
                try await publisher.publish(.to(queue), timeout: .milliseconds(300))
            }
            #expect(error?.code == .unreachable)
        }
    }

    @Test func callsShortenTheBackoffAndPublishesDoNot() throws {
        var url = try BrokerUnderTest.url
        url.host = "127.0.0.1"
        url.port = 1
        let session = AMQPSession(urls: [url], options: AMQPOptions(), logger: .silent)
        let inbox = AMQPPublisher.SharedInbox()
        let loop = AMQPPublisherLoop(session, inbox: inbox, marked: { $0 }, logger: .silent) { _ in }
        // No attempt is due at this time, so a turn only returns the time of the next one.
        let early = MonotonicTime(nanoseconds: 0)
        func nextAttempt(after request: AMQPPublisherLoop.Request) -> MonotonicTime {
            inbox.requests.withLock { $0.append(request) }
            _ = loop.turn(now: early, ready: [])
            return session.turn(now: early, ready: [])
        }
        let began = MonotonicTime.now
        for _ in 0..<8 { _ = session.turn(now: .distantFuture, ready: []) }
        let failed = MonotonicTime.now

        let publish = AMQPPublisherLoop.Publish(message: .to(queue), deadline: .distantFuture) { _ in }
        #expect(nextAttempt(after: .publish(publish)) >= began.advanced(by: .seconds(7)))
        let call = AMQPPublisherLoop.Call(deadline: .distantFuture, mayUseSpare: false, make: { _, _ in {} }, fail: { _ in })
        let hurried = nextAttempt(after: .perform(call))
        #expect(hurried >= began.advanced(by: .milliseconds(500)))
        #expect(hurried <= failed.advanced(by: .milliseconds(500)))
    }

    @Test func aStoppedPublisherRefuses() async throws {
        let publisher = AMQPPublisher(urls: [try BrokerUnderTest.url], options: AMQPOptions(), logger: .silent)
        publisher.stop()
        let error = await #expect(throws: AMQPError.self) { try await publisher.publish(.to(queue)) }
        #expect(error?.code == .invalid)
        try await publisher.publish([])
    }
}
