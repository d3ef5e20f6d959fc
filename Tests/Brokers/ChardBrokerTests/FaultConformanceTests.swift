import ChardBroker
import ChardClient
import ChardTestWaiting
import OrderedCollections
import Synchronization
import Testing

/// What every broker must do when a session is interrupted, or a reply is late or lost.
@Suite(.timeLimit(.minutes(5)))
struct FaultConformanceTests {
    private static let channel = TestSession.channel

    private func task(_ body: String, _ broker: BrokerFixture, token: MessageToken? = nil) throws -> BrokerMessage {
        var message = broker.message(body)
        var properties = BasicProperties()
        properties.headers = ["task": "t", "id": .string(body)]
        message.properties = try properties.encoded()
        if let token { message.request(token) }
        return message
    }

    /// The bodies of the queued messages that a worker would run.
    private func runs(_ broker: BrokerFixture) async throws -> [String] {
        let claims = !broker.broker.capabilities.contains(.deduplication)
        return try await broker.client.perform { [name = broker.queue.name] (queues) throws(BrokerError) in
            var bodies = [String]()
            var holders = [String: MessageToken]()
            while let batch = try queues.take(from: name) {
                let headers = RawHeaders(ofProperties: Array(batch.bytes[batch.deliveries[0].properties]))
                if claims, let token = MessageToken(text: headers.text(TaskMessage.tokenHeader)) {
                    guard let holder = token.claiming(from: holders[token.name]) else { continue }
                    holders[token.name] = holder
                }
                bodies += batch.bodies
            }
            return bodies
        }
    }

    @Test(arguments: BrokerUnderTest.servers) func anInterruptedSessionLosesNothing(kind: BrokerUnderTest) async throws
    {
        try await kind.useLink { broker, faulty, link in
            try await broker.fill("a", "b")
            let session = TestSession(faulty.broker)
            try await session.consume(broker.queue)
            #expect(await session.next(2) == ["1:a", "2:b"])
            link.hold(.requests)
            try await session.run { (connection) throws(BrokerError) in
                connection.acknowledge(1, multiple: false, channel: Self.channel)
                try connection.flushAcknowledgements()
            }
            link.cut()
            let resumes = broker.broker.capabilities.contains(.leases)
            #expect(await session.next().first?.hasPrefix(resumes ? "resumed" : "lost") == true)
            session.stop()
            try await broker.waitUntilReady(resumes ? 1 : 2)
            #expect(try await broker.contents() == (resumes ? ["b"] : ["a", "b"]))
        }
    }

    /// RabbitMQ's cancellation itself waits for the broker.
    @Test(.enabled(if: BrokerUnderTest.redisURL != nil), arguments: [false, true])
    func aSlowCancellationIsReportedWhenOthersSeeIt(isCut: Bool) async throws {
        try await BrokerUnderTest.redis.useLink { broker, faulty, link in
            try await broker.fill()
            let session = TestSession(faulty.broker)
            try await session.consume(broker.queue)
            let (reports, report) = AsyncStream<Void>.makeStream()
            let isReported = Atomic(false)
            try await session.run { (connection) throws(BrokerError) in
                link.hold(.requests)
                try connection.cancelConsumer("test", channel: Self.channel)
                connection.afterCancellations {
                    isReported.store(true, ordering: .relaxed)
                    report.finish()
                }
            }
            #expect(try await broker.client.status(of: broker.queue.name)?.consumers == 1)
            let isEarly = isReported.load(ordering: .relaxed)
            #expect(!isEarly)
            if isCut { link.cut() } else { link.hold(nil) }
            for await _ in reports {}
            #expect(try await broker.client.status(of: broker.queue.name)?.consumers == 0)
        }
    }

    @Test(arguments: BrokerUnderTest.servers) func aSendWhoseReplyIsLostRunsOnce(kind: BrokerUnderTest) async throws {
        try await kind.useLink { broker, faulty, link in
            try await broker.fill()
            try await faulty.client.publish([try task("first", broker)])
            link.hold(.replies)
            let confirms = await faulty.client.begin([try task("second", broker)], timeout: .seconds(60))
            try await eventually("the broker has replied") { link.isHolding }
            link.cut()
            #expect(await confirms.failures.isEmpty)
            #expect(try await runs(broker) == ["first", "second"])
        }
    }

    /// The first may come from a process that was frozen, and so arrive last.
    @Test(arguments: BrokerUnderTest.available, [false, true])
    func onlyARepeatIsADuplicate(kind: BrokerUnderTest, isFirstLate: Bool) async throws {
        try await kind.use { broker in
            try await broker.fill()
            let once = MessageToken()
            let twice = MessageToken()
            var tokens = [
                ("once", once), ("once", once.repeated), ("twice", twice), ("twice", MessageToken(name: twice.name)),
            ]
            if isFirstLate { tokens.swapAt(0, 1) }
            for (body, token) in tokens { try await broker.client.publish([try task(body, broker, token: token)]) }
            #expect(try await runs(broker) == ["once", "twice", "twice"])
        }
    }

    @Test(arguments: BrokerUnderTest.servers) func aRepeatedMoveRunsOnce(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("original")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue, prefetch: 1)
            #expect(await session.next() == ["1:original"])
            var copy = try task("copy", broker, token: MessageToken()).withToken
            copy.cause = try #require(session.deliveries.first).moveCause
            for message in [copy, copy.repeated] { try await broker.client.publish([message]) }
            // The worker dies before its acknowledgement.
            session.stop()
            let isAtomic = broker.broker.capabilities.contains(.deduplication)
            try await eventually("its consumer is gone") {
                try await broker.client.status(of: broker.queue.name)
                    == QueueStatus(messages: isAtomic ? 1 : 3, consumers: 0)
            }
            #expect(try await runs(broker) == (isAtomic ? ["copy"] : ["original", "copy"]))
        }
    }

    /// Workers without a shared store could not recognise a second copy.
    @Test(arguments: BrokerUnderTest.servers) func aSlowBrokerGetsOneCopy(kind: BrokerUnderTest) async throws {
        try await kind.useLink { broker, faulty, link in
            try await broker.fill()
            try await faulty.client.publish([try task("first", broker)])
            link.hold(.requests)
            let message = try task("second", broker, token: MessageToken())
            let early = await faulty.client.begin([message], timeout: .milliseconds(200))
            // A client on Redis waits for its own timeout.
            if kind == .rabbitMQ { #expect(await early.failures.count == 1) }
            let late = await faulty.client.begin([message.repeated], timeout: .seconds(60))
            link.hold(nil)
            #expect(await late.failures.isEmpty)
            #expect(try await broker.contents() == ["first", "second"])
        }
    }
}
