import ChardBroker
import Testing

/// What every broker must do for a session: consuming and broadcasts.
@Suite(.timeLimit(.minutes(5)))
struct SessionConformanceTests {
    private static let channel = TestSession.channel

    @Test(arguments: BrokerUnderTest.available) func thePrefetchBoundsDeliveries(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c", "d", "e")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 2)
            #expect(await session.next(2) == ["1:a", "2:b"])
            #expect(try await broker.client.status(of: broker.queue.name) == QueueStatus(messages: 3, consumers: 1))
            try await session.run { (connection) throws(BrokerError) in
                connection.acknowledge(2, multiple: true, channel: Self.channel)
                try connection.flushAcknowledgements()
            }
            #expect(await session.next(2) == ["3:c", "4:d"])
            #expect(try await broker.client.status(of: broker.queue.name)?.messages == 1)
        }
    }

    @Test(arguments: BrokerUnderTest.available, [false, true])
    func unacknowledgedDeliveriesReturnInOrder(kind: BrokerUnderTest, closesSession: Bool) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c", "d")
            let first = TestSession(broker.broker)
            let second = TestSession(broker.broker)
            try await first.consume(broker.queue, prefetch: 3)
            #expect(await first.next(3).count == 3)
            try await first.run { (connection) throws(BrokerError) in
                try connection.cancelConsumer("test", channel: Self.channel)
                connection.acknowledge(2, multiple: false, channel: Self.channel)
            }
            #expect(try await first.settle() == [])
            if closesSession { first.stop() } else { try await first.run { $0.closeChannel(Self.channel) } }
            try await broker.waitUntilReady(3)
            try await second.consume(broker.queue)
            #expect(await second.next(3) == ["1:a!", "2:c!", "3:d"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func eachAnswerHasItsEffect(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("requeued", "retried", "dropped")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next(3).count == 3)
            try await session.run { (connection) throws(BrokerError) in
                try connection.cancelConsumer("test", channel: Self.channel)
                try connection.requeue(1, channel: Self.channel)
                try connection.reject(2, requeue: true, channel: Self.channel)
                try connection.reject(3, requeue: false, channel: Self.channel)
                connection.closeChannel(Self.channel)
            }
            try await broker.waitUntilReady(2)
            #expect(try await broker.contents() == ["requeued", "retried"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func aDeletedQueueCancelsItsConsumer(kind: BrokerUnderTest) async throws
    {
        try await kind.use { broker in
            let session = TestSession(broker.broker)
            let name = broker.queue.name
            try await session.consume(broker.queue)
            try await broker.client.perform { (queues) throws(BrokerError) in try queues.delete(name) }
            #expect(await session.next() == ["cancelled"])
            let error = await #expect(throws: BrokerError.self) {
                try await session.run { (connection) throws(BrokerError) in
                    try connection.consume(name, consumerTag: "again", channel: Self.channel)
                }
            }
            #expect(error?.kind == .notFound && error?.endsConnection == false)
        }
    }

    @Test(arguments: BrokerUnderTest.available) func aCommandReachesEveryNodeOnce(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            let exchanges = Self.exchanges(broker)
            let sessions = (0..<3).map { _ in TestSession(broker.broker) }
            func subscribe(_ index: Int, as node: String) async throws {
                try await sessions[index].run { (connection) throws(BrokerError) in
                    try connection.declare(exchanges.requestExchange, channel: Self.channel)
                    try connection.subscribe(exchanges.requests(for: node), channel: Self.channel)
                }
            }
            try await subscribe(0, as: "a")
            try await subscribe(1, as: "b")
            #expect(await #expect(throws: BrokerError.self) { try await subscribe(2, as: "a") }?.kind == .inUse)
            let command = broker.message("ping", to: "", exchange: exchanges.requests, mandatory: false)
            try await sessions[2].run { (connection) throws(BrokerError) in _ = try connection.sendConfirmed(command) }
            #expect(await sessions[2].next() == ["confirmed 1"])
            for session in sessions.prefix(2) {
                #expect(await session.next() == ["1:ping"])
                #expect(try await session.settle() == [])
            }
        }
    }

    @Test(arguments: BrokerUnderTest.available) func eventsAreChosenByTheirKeys(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            let exchanges = Self.exchanges(broker)
            let session = TestSession(broker.broker)
            let events = exchanges.events(
                matching: ["worker.#", "worker.offline"],
                tag: "test",
                messageTTL: .seconds(60)
            )
            func publish(_ keys: String...) async throws {
                try await broker.client.publish(
                    keys.map { broker.message($0, to: $0, exchange: exchanges.events, mandatory: false) }
                )
            }
            try await session.run { (connection) throws(BrokerError) in
                try connection.declare(exchanges.eventExchange, channel: Self.channel)
                try connection.subscribe(events, channel: Self.channel)
            }
            try await publish("task.sent", "worker.offline", "worker.elect.ack")
            #expect(await session.next(2) == ["1:worker.offline", "2:worker.elect.ack"])
            try await session.run { (connection) throws(BrokerError) in
                try connection.listen(false, to: "worker.#", in: events, channel: Self.channel)
            }
            try await publish("worker.heartbeat", "worker.offline")
            #expect(await session.next() == ["3:worker.offline"])
        }
    }

    private static func exchanges(_ broker: BrokerFixture) -> ControlExchanges {
        var configuration = WorkerConfiguration()
        configuration.broker.controlExchange = broker.queue.name
        configuration.broker.eventExchange = broker.queue.name + ".events"
        return configuration.exchanges
    }
}
