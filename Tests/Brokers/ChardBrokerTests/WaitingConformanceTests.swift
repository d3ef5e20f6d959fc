import ChardBroker
import Testing

/// What brokers must do for tasks that wait: single fetches, and due messages.
///
/// Serialized, because a purge on RabbitMQ holds the delayed messages of all queues, which a second purge then misses.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct WaitingConformanceTests {
    private static let channel = TestSession.channel

    @Test(arguments: BrokerUnderTest.available) func aFetchPassesAFullPrefetch(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b")
            try await broker.park("p")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 1)
            #expect(await session.next() == ["1:a"])
            for (id, reply) in [(UInt32(7), "2:p"), (8, "nothing for 8")] {
                try await session.run { [name = broker.holdingQueue] (connection) throws(BrokerError) in
                    try connection.fetch(from: name, id: id, channel: Self.channel)
                }
                #expect(await session.next() == [reply])
            }
            #expect(session.deliveries.map(\.origin) == [.queue, .fetch(id: 7)])
            try await session.run { (connection) throws(BrokerError) in try connection.requeue(2, channel: Self.channel)
            }
            #expect(try await session.settle() == [])
            #expect(try await broker.client.status(of: broker.holdingQueue)?.messages == 1)
        }
    }

    @Test(arguments: BrokerUnderTest.available, [QueueSettings.Kind.classic, .quorum])
    func eachOfManyFetchesGetsOneReply(kind: BrokerUnderTest, type: QueueSettings.Kind) async throws {
        try await kind.use { broker in
            try await broker.fill()
            var queue = broker.queue
            queue.kind = type
            let parked = (1...5).map { "p\($0)" }
            for body in parked { try await broker.park(body, like: queue) }
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 1)
            try await session.fetch(1...3, from: broker.holdingQueue)
            #expect(await session.next(3) == ["1:p1", "2:p2", "3:p3"])
            // An acknowledgement brings no further message.
            try await session.run { $0.acknowledge(3, multiple: true, channel: Self.channel) }
            #expect(try await session.settle() == [])
            try await session.fetch(4...7, from: broker.holdingQueue)
            #expect(await session.next(4).sorted() == ["4:p4", "5:p5", "nothing for 6", "nothing for 7"])
            #expect(session.deliveries.map(\.origin) == (1...5).map { .fetch(id: $0) })
        }
    }

    @Test(arguments: BrokerUnderTest.available)
    func fetchesOutlastChangesOfConsumers(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill()
            try await broker.park("p")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 1)
            for id in UInt32(1)...30 {
                try await session.fetch(id...id, from: broker.holdingQueue)
                // These calls wait for replies that look like those of the fetch.
                try await session.run { [name = broker.queue.name] (connection) throws(BrokerError) in
                    try connection.cancelConsumer("test", channel: Self.channel)
                    try connection.limitPrefetch(1, channel: Self.channel)
                    try connection.consume(name, consumerTag: "test", channel: Self.channel)
                }
                #expect(await session.next() == [id == 1 ? "1:p" : "nothing for \(id)"])
            }
        }
    }

    @Test(arguments: BrokerUnderTest.servers) func aMoveLosesNoConfirmOfAPublish(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("a")
            for _ in 0..<3 { try await broker.park("p") }
            // The publishes are on their way while a call takes and publishes messages on their connection.
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<30 {
                    group.addTask { try await broker.client.publish([broker.message("a", to: broker.queue.name)]) }
                    group.addTask { try await broker.rotateParked() }
                }
                try await group.waitForAll()
            }
            #expect(try await broker.client.status(of: broker.queue.name)?.messages == 31)
        }
    }

    @Test(arguments: BrokerUnderTest.servers) func aDueMessagePassesABacklog(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 1)
            #expect(await session.next() == ["1:a"])
            try await broker.delay("late", by: .seconds(600))
            try await session.run { [name = broker.queue.name] (connection) throws(BrokerError) in
                _ = try connection.consumeDelayed(of: name, consumerTag: "delays", channel: Self.channel)
            }
            try await broker.delay("due", by: .seconds(1))
            let next = await session.next()
            #expect(next == ["2:due"])
            #expect(session.deliveries.last?.origin == (kind == .redis ? .due : .delayQueue))
            #expect(try await broker.purgeDelayed() == 1)
        }
    }

    /// Before RabbitMQ 3.13, the quorum queue of the delays closes the connection if a tag with deliveries is used again.
    @Test(arguments: BrokerUnderTest.servers) func delaysAreConsumedAgainBesideADelivery(
        kind: BrokerUnderTest
    ) async throws {
        try await kind.use { broker in
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            try await broker.delay("late", by: .seconds(600))
            for number in 1...3 {
                try await session.run { [name = broker.queue.name] (connection) throws(BrokerError) in
                    if number > 1, kind != .redis { try connection.cancelConsumer("delays", channel: Self.channel) }
                    _ = try connection.consumeDelayed(of: name, consumerTag: "delays", channel: Self.channel)
                }
                try await broker.delay("due", by: .seconds(1))
                #expect(await session.next() == ["\(number):due"])
            }
            #expect(try await broker.purgeDelayed() == 1)
        }
    }

    @Test(arguments: BrokerUnderTest.servers)
    func aPurgeDoesNotMarkOtherDelayedMessagesAsRedelivered(kind: BrokerUnderTest) async throws {
        try await kind.use { purged in
            try await kind.use { other in
                let session = TestSession(other.broker)
                try await session.consume(other.queue)
                // More than a quorum queue's client sends without waiting.
                let bodies = (1...40).map { "m\($0)" }
                for body in bodies { try await other.delay(body, by: .seconds(2)) }
                #expect(try await purged.purgeDelayed() == 0)
                let received = await session.next(bodies.count).map { String($0.drop { $0 != "m" }) }
                #expect(received.sorted() == bodies.sorted())
            }
        }
    }

    @Test(arguments: BrokerUnderTest.available) func delayedMessagesArePurgedByQueue(kind: BrokerUnderTest) async throws
    {
        try await kind.use { first in
            try await kind.use { second in
                var sessions: [TestSession] = []
                for broker in [first, second] {
                    // Redis delays only the messages of a queue that Chard consumes.
                    sessions.append(TestSession(broker.broker))
                    try await sessions.last?.consume(broker.queue)
                    for body in ["a", "b"] { try await broker.delay(body, by: .seconds(20_000)) }
                }
                #expect(try await first.purgeDelayed() == 2)
                #expect(try await first.purgeDelayed() == 0)
                #expect(try await second.purgeDelayed() == 2)
                for session in sessions { session.stop() }
            }
        }
    }

    @Test(arguments: BrokerUnderTest.available) func severalMessagesAreTakenInOrder(kind: BrokerUnderTest) async throws
    {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c")
            let taken = try await broker.client.perform { [name = broker.queue.name] (queues) throws(BrokerError) in
                [try queues.take(2, from: name), try queues.take(5, from: name), try queues.take(5, from: name)]
            }
            #expect(taken.map { $0.flatMap(\.bodies) } == [["a", "b"], ["c"], []])
        }
    }
}

extension TestSession {
    fileprivate func fetch(_ ids: ClosedRange<UInt32>, from queue: String) async throws {
        try await run { (connection) throws(BrokerError) in
            for id in ids { try connection.fetch(from: queue, id: id, channel: Self.channel) }
        }
    }
}

extension BrokerFixture {
    fileprivate func message(_ body: String, to queue: String) -> BrokerMessage {
        BrokerMessage(exchange: "", routingKey: queue, properties: [0, 0], body: Array(body.utf8))
    }

    fileprivate func park(_ body: String, like queue: QueueSettings? = nil) async throws {
        try await client.perform { [holdingQueue] (queues) throws(BrokerError) in
            try queues.declare(holdingQueue, like: queue)
        }
        try await client.publish([message(body, to: holdingQueue)])
    }

    fileprivate func rotateParked() async throws {
        try await client.perform { [holdingQueue, copy = message("p", to: holdingQueue)] (queues) throws(BrokerError) in
            let taken = try queues.take(3, from: holdingQueue)
            _ = try queues.publish(taken.map { _ in copy }, timeout: .seconds(10))
            try queues.acknowledge(taken.map { $0.deliveries[0].deliveryTag })
        }
    }

    fileprivate func delay(_ body: String, by delay: Duration) async throws {
        try await client.publish(message(body, to: queue.name), delay: delay, isFine: false)
    }

    fileprivate func purgeDelayed() async throws -> Int {
        try await client.perform { [queue] (queues) throws(BrokerError) in try queues.purgeDelayed(of: queue) }
    }
}
