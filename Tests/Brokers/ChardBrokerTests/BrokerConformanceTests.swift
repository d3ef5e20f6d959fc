import CeleryProtocol
import ChardClient
import ChardTestWaiting
import Testing

/// What every broker must do for a client: publishing, delays, and operations on queues.
@Suite(.timeLimit(.minutes(5)))
struct BrokerConformanceTests {
    @Test(arguments: BrokerUnderTest.available) func confirmedMessagesAreQueuedInOrder(
        kind: BrokerUnderTest
    ) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b")
            try await broker.client.publish([broker.message("c", exchange: broker.queue.exchange)])
            #expect(try await broker.client.status(of: broker.queue.name) == QueueStatus(messages: 3, consumers: 0))
            #expect(try await broker.contents() == ["a", "b", "c"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func onlyMessagesWithoutAQueueFail(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill()
            let missing = broker.queue.name + ".missing"
            let messages = [
                broker.message("a"), broker.message("b", to: missing),
                broker.message("c", to: missing, mandatory: false),
                broker.message("d", exchange: missing), broker.message("e"),
            ]
            let failures = await broker.client.failures(of: messages, timeout: .seconds(30)).sorted {
                $0.index < $1.index
            }
            #expect(failures.map(\.index) == [1, 3])
            #expect(failures.map(\.error.kind) == [.unroutable, .notFound])
            #expect(failures.allSatisfy { $0.error.isRefusal && !$0.error.endsConnection })
            #expect(failures.map(\.error.isMissingExchange) == [false, true])
            #expect(try await broker.contents() == ["a", "e"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func aMissingQueueIsNotAnEmptyOne(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            let name = broker.queue.name
            #expect(try await broker.client.status(of: name) == nil)
            #expect(try await broker.client.purge(name) == nil)
            #expect(await #expect(throws: BrokerError.self) { try await broker.contents() }?.kind == .notFound)
            try await broker.fill("a", "b")
            try await broker.fill()
            #expect(try await broker.client.purge(name) == 2)
            #expect(try await broker.client.status(of: name)?.messages == 0)
            #expect(try await broker.client.status(of: broker.queue.deadLetterQueue)?.messages == 0)
            try await broker.client.perform { (queues) throws(BrokerError) in try queues.delete(name) }
            #expect(try await broker.client.status(of: name) == nil)
        }
    }

    /// Holding queues and dead letters rest on this.
    @Test(arguments: BrokerUnderTest.available) func aMoveLosesNothing(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c")
            let source = broker.queue.name
            let target = broker.queue.deadLetterQueue
            let copies = [broker.message("b", to: source + ".missing"), broker.message("b", to: target)]
            let unroutable = try await broker.client.perform { (queues) throws(BrokerError) -> [Int: BrokerError] in
                let taken = [try queues.take(from: source), try queues.take(from: source)]
                // A failed look at another queue must not return what was taken.
                _ = try? queues.status(of: source + ".missing")
                let unroutable = try queues.publish(copies, timeout: .seconds(30))
                try queues.acknowledge(taken[1]?.deliveries.map(\.deliveryTag) ?? [])
                return unroutable
            }
            #expect(unroutable.mapValues(\.kind) == [0: .unroutable])
            try await broker.waitUntilReady(2)
            #expect(try await broker.contents() == ["a", "c"])
            #expect(try await broker.contents(of: target) == ["b"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func aReaderKeepsItsMessagesUntilItCloses(
        kind: BrokerUnderTest
    ) async throws {
        try await kind.use { broker in
            try await broker.fill("a", "b", "c")
            let reader = broker.client.reader()
            let name = broker.queue.name
            let first = try await reader.perform { (queues) throws(BrokerError) in try queues.take(from: name) }
            let second = try await reader.perform { (queues) throws(BrokerError) in try queues.take(from: name) }
            #expect([first?.bodies, second?.bodies] == [["a"], ["b"]])
            #expect(try await broker.client.status(of: name)?.messages == 1)
            let tags = first?.deliveries.map(\.deliveryTag) ?? []
            try await reader.perform { (queues) throws(BrokerError) in try queues.acknowledge(tags) }
            try await reader.close()
            try await broker.waitUntilReady(2)
            #expect(try await broker.contents() == ["b", "c"])
        }
    }

    @Test(arguments: BrokerUnderTest.available) func aDelayedMessageWaitsInTheBroker(kind: BrokerUnderTest) async throws
    {
        try await kind.use { broker in
            let session = TestSession(broker.broker)
            let delay = Duration.milliseconds(1500)
            try await session.consume(broker.queue)
            let start = ContinuousClock.now
            let wait = broker.broker.wait(for: delay)
            try await broker.client.publish(broker.message("later"), delay: delay, isFine: false)
            #expect(await session.next() == ["1:later"])
            // Brokers count in whole milliseconds.
            #expect(wait > .zero && wait <= delay && ContinuousClock.now - start >= wait - .milliseconds(1))
        }
    }

    /// The ETAs are in one millisecond, and the delays end in the opposite order. The last two ETAs are from a wrong clock.
    @Test(arguments: BrokerUnderTest.available.filter { $0 == .redis })
    func exactDelaysEndInTheOrderOfTheirETAs(kind: BrokerUnderTest) async throws {
        let gap = Duration.milliseconds(250)
        let offsets: [(body: String, offset: Duration)] = [
            ("b", .microseconds(1)), ("a", .zero), ("c", .seconds(3600)), ("d", .seconds(-3600)),
        ]
        try await eventually("the messages are published within one gap", within: .seconds(240)) {
            var isInTime = false
            try await kind.use { broker in
                let session = TestSession(broker.broker)
                try await session.consume(broker.queue)
                let start = ContinuousClock.now
                let eta = Timestamp.fromNow(.seconds(1))
                for (index, (body, offset)) in offsets.enumerated() {
                    var message = broker.message(body)
                    message.eta = eta.advanced(by: offset)
                    let delay = Duration.seconds(1) + gap * index - start.duration(to: .now)
                    try await broker.client.publish(message, delay: max(delay, gap), isFine: true)
                }
                // A slower publish changes the order in which the delays end.
                isInTime = start.duration(to: .now) < gap
                if isInTime { #expect(await session.next(4) == ["1:a", "2:b", "3:c", "4:d"]) }
            }
            return isInTime
        }
    }

    /// The broker accepts a part of each batch, and the rest must stay parked.
    @Test(arguments: BrokerUnderTest.available)
    func parkedTasksReturnOnceToAFullQueue(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            var queue = broker.queue
            queue.arguments = ["x-max-length": .integer(2), "x-overflow": .string("reject-publish")]
            try await broker.client.perform { [queue] (queues) throws(BrokerError) in try queues.declare(queue) }
            let holding = BrokerHoldingQueues(broker.celery)
            defer { holding.close() }
            let parked = ["a", "b", "c", "d", "e"].map { (broker.message($0, to: broker.holdingQueue), queue) }
            #expect(try await holding.put(parked).isEmpty)
            for expected in [["a", "b"], ["c", "d"]] {
                let error = await #expect(throws: BrokerError.self) { try await holding.empty(0, of: queue.name) }
                #expect(error?.kind == .rejected)
                #expect(try await broker.contents(removing: true) == expected)
                try await broker.waitUntilReady(expected == ["a", "b"] ? 3 : 1, in: broker.holdingQueue)
            }
            #expect(try await holding.empty(0, of: queue.name) == 1)
            #expect(try await broker.contents() == ["e"])
        }
    }

    /// RabbitMQ 4 drops a message that has returned to a quorum queue 20 times.
    @Test(arguments: BrokerUnderTest.available)
    func aParkedTaskOutlastsAQueueThatStaysFull(kind: BrokerUnderTest) async throws {
        try await kind.use { broker in
            var full = broker.queue
            var replicated = broker.queue
            full.arguments = ["x-max-length": .integer(0), "x-overflow": .string("reject-publish")]
            replicated.kind = .quorum
            try await broker.client.perform { [full] (queues) throws(BrokerError) in try queues.declare(full) }
            let holding = BrokerHoldingQueues(broker.celery)
            defer { holding.close() }
            #expect(try await holding.put([(broker.message("a", to: broker.holdingQueue), replicated)]).isEmpty)
            for _ in 0..<25 {
                await #expect(throws: BrokerError.self) { try await holding.empty(0, of: full.name) }
                try await broker.waitUntilReady(1, in: broker.holdingQueue)
            }
            #expect(try await broker.contents(of: broker.holdingQueue) == ["a"])
        }
    }
}
