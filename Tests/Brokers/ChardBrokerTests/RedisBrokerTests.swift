import ChardClient
import ChardRedis
import ChardTestWaiting
import Testing

@testable import ChardRedisBroker

/// What the Redis broker does beyond the contract: Celery's keys, leases, and the line of idle consumers.
@Suite(.timeLimit(.minutes(5)), .enabled(if: BrokerUnderTest.redisURL != nil, "CHARD_TEST_REDIS_URL is not set"))
struct RedisBrokerTests {
    private static let channel = TestSession.channel

    private struct Server {
        let keys: RedisKeys
        private let client: RedisClient

        init(_ fixture: BrokerFixture) throws {
            keys = try #require(fixture.broker as? RedisBroker).keys
            client = RedisClient(url: try RedisURL(try #require(BrokerUnderTest.redisURL)))
        }

        @discardableResult
        func callAsFunction(_ name: String, _ arguments: any RedisArgument...) async throws -> RedisValue {
            try await client.send(RedisCommand(name, arguments: arguments), timeout: .seconds(60))
        }

        func records() async throws -> [CeleryValue] {
            try await (self("HVALS", keys.unacked).array ?? []).map { try JSONParser.parse($0.bytes ?? []) }
        }
    }

    private func use(_ body: (BrokerFixture, Server) async throws -> Void) async throws {
        try await BrokerUnderTest.redis.use { try await body($0, try Server($0)) }
    }

    private func message(_ body: String, priority: UInt8, _ broker: BrokerFixture) throws -> BrokerMessage {
        var message = broker.message(body)
        var properties = BasicProperties()
        properties.priority = priority
        message.properties = try properties.encoded()
        return message
    }

    @Test func lowerPrioritiesComeFirstAndReturnToTheirLists() async throws {
        try await use { broker, redis in
            try await broker.fill()
            let messages = try [200, 4, 0, 3, 6].map { try message("p\($0)", priority: $0, broker) }
            try await broker.client.publish(messages)
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next(5) == ["1:p0", "2:p4", "3:p3", "4:p6", "5:p200"])
            session.stop()
            try await broker.waitUntilReady(5)
            #expect(
                try await redis("LLEN", redis.keys.settings.keyPrefix + broker.queue.name + "\u{06}\u{16}3")
                    == .integer(2)
            )
            #expect(try await broker.contents() == ["p0", "p4", "p3", "p6", "p200"])
        }
    }

    @Test func heldAndDelayedMessagesAreWhereCeleryRestoresThem() async throws {
        try await use { broker, redis in
            try await broker.fill("held")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:held"])
            try await broker.client.publish(broker.message("later"), delay: .seconds(7200), isFine: false)
            let records = try await redis.records().compactMap(\.arrayValue)
            #expect(
                records.map { Array($0.dropFirst()) } == Array(repeating: ["", .string(broker.queue.name)], count: 2)
            )
            #expect(Set(records.map { $0[0]["body"] }) == ["aGVsZA==", "bGF0ZXI="])
            // With a visibility timeout of an hour, Celery restores the delayed one two minutes before it is due.
            let scores = try await redis("ZRANGE", redis.keys.unackedIndex, 0, -1, "WITHSCORES").array ?? []
            let due = try await redis("ZRANGE", redis.keys.own + "delayed:" + broker.queue.name, 0, 0, "WITHSCORES")
            let milliseconds = try #require(due.array?.last?.text.flatMap(Double.init))
            #expect(scores.last?.text.flatMap(Double.init) == (milliseconds / 1000 - 3720).rounded(.down))
            let count = try await broker.client.perform { (queues) throws(BrokerError) in try queues.delayedCount() }
            #expect(count == 1)
        }
    }

    @Test func aDelayForAQueueWithoutChardWorkersGoesToItsList() async throws {
        try await use { broker, _ in
            try await broker.fill()
            try await broker.client.publish(broker.message("later"), delay: .seconds(7200), isFine: false)
            #expect(try await broker.contents() == ["later"])
        }
    }

    @Test(arguments: [
        #"{"body":"x","properties":{"delivery_info":{}}}"#,
        #"{"body":"x","headers":{"a":"\"delivery_info\": {","n":[],"big":12345678901234567}}"#,
        #"{"headers":{"delivery_info":{}},"body":"x","properties":{"delivery_info" : {"routing_key":"}"}}}"#,
    ])
    func aReturnedMessageIsMarkedOnceAndOtherwiseUnchanged(json: String) async throws {
        try await use { broker, redis in
            try await broker.fill()
            let list = redis.keys.list(broker.queue.name, step: 0)
            try await redis("LPUSH", list, json)
            for _ in 0..<2 { #expect(try await broker.contents() == ["x"]) }
            let stored = try #require(try await redis("LINDEX", list, 0).text)
            #expect(stored.replacing(/"redelivered": true(, )?/, with: "", maxReplacements: 1) == json)
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:x!"])
        }
    }

    @Test func idleConsumersTakeTurns() async throws {
        try await use { broker, redis in
            let sessions = (0..<3).map { _ in TestSession(broker.broker) }
            for session in sessions { try await session.consume(broker.queue, prefetch: 10) }
            try await eventually("all are idle") {
                try await redis("ZCARD", redis.keys.own + "idle:" + broker.queue.name) == .integer(3)
            }
            try await broker.client.publish((1...9).map { broker.message("m\($0)") })
            // The first alone has room for all nine.
            for session in sessions { #expect(await session.next().count == 1) }
        }
    }

    @Test func onlyTheOldestConsumerOfAPartitionGetsMessages() async throws {
        try await use { broker, _ in
            let partition = PartitionSettings(exchange: broker.queue.name, count: 1).queue(0)
            let first = TestSession(broker.broker)
            let second = TestSession(broker.broker)
            try await first.consume(partition, prefetch: 2)
            try await broker.client.publish(["a", "b", "c"].map { broker.message($0, to: partition.name) })
            #expect(await first.next(2) == ["1:a", "2:b"])
            try await second.consume(partition)
            #expect(try await second.settle() == [])
            try await first.run { $0.closeChannel(Self.channel) }
            #expect(await second.next(3) == ["1:a!", "2:b!", "3:c"])
        }
    }

    @Test func aSessionWhoseLeaseHasEndedLosesItsDeliveries() async throws {
        try await use { broker, redis in
            try await broker.fill("a")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:a"])
            try await redis("DEL", redis.keys.leases)
            #expect(await session.next().first?.contains("the lease has ended") == true)
            try await broker.waitUntilReady(1)
        }
    }

    @Test func aSessionRestoresWhatAFlushHasDeleted() async throws {
        try await use { broker, redis in
            try await broker.fill("done", "requeued", "held")
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next(3).count == 3)
            let script = "return redis.call('DEL', unpack(redis.call('KEYS', ARGV[1] .. '*')))"
            try await redis("EVAL", script, 0, broker.keyPrefix)
            try await session.run { (connection) throws(BrokerError) in
                connection.acknowledge(1, multiple: false, channel: Self.channel)
                try connection.requeue(2, channel: Self.channel)
                try connection.flushAcknowledgements()
            }
            #expect(await session.next() == ["4:requeued!"])
            try await broker.client.publish([broker.message("new")])
            #expect(await session.next() == ["5:new"])
            session.stop()
            try await broker.waitUntilReady(3)
            #expect(try await broker.contents() == ["held", "requeued", "new"])
        }
    }

    @Test func aLeaseIsRenewedWhileAReplyIsOnItsWay() async throws {
        try await BrokerUnderTest.redis.useLink(lease: .seconds(2)) { broker, faulty, link in
            let session = TestSession(faulty.broker)
            let redis = try Server(broker)
            try await broker.fill("a")
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:a"])
            func end() async throws -> Double {
                try await redis("ZRANGE", redis.keys.leases, 0, 0, "WITHSCORES").array?.last?.text.flatMap(Double.init)
                    ?? 0
            }
            link.hold(.replies)
            let first = try await end()
            try await eventually("it has outlasted its length", within: .seconds(50)) { try await end() > first + 2000 }
        }
    }

    /// Whether or not Redis has had the acknowledgement, the task either starts here or is delivered again.
    @Test(arguments: [FaultyLink.Direction.requests, .replies], [false, true])
    func aTaskStartsOnlyWhenRedisHasConfirmedItsAcknowledgement(held: FaultyLink.Direction, ends: Bool) async throws {
        try await BrokerUnderTest.redis.useLink { broker, faulty, link in
            let session = TestSession(faulty.broker)
            let redis = try Server(broker)
            try await broker.fill("a")
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:a"])
            _ = try await session.settle()
            link.hold(held)
            try await session.run { (connection) throws(BrokerError) in
                (connection as? any ConfirmingConnection)?.acknowledgeBeforeStart(1, channel: Self.channel, record: nil)
                try connection.flushAcknowledgements()
            }
            try await eventually("it is on its way") { link.isHolding }
            link.cut(refusingMore: ends)
            guard ends else { return #expect(await session.next(2) == ["resumed", "may start 1"]) }
            let lease = try #require(try await redis("ZRANGE", redis.keys.leases, 0, 0).array?.first?.text)
            let other = RedisLease().id
            let script = try #require(broker.broker as? RedisBroker).scripts.renewLease.source
            try await redis("ZADD", redis.keys.leases, 0, lease, Int.max / 2048, other)
            try await redis("EVAL", script, 1, redis.keys.leases, other, 1)
            link.cut()
            #expect(await session.next().first?.hasPrefix("lost") == true)
            try await session.consume(broker.queue)
            #expect(await session.next() == ["1:a!"])
            #expect(try await session.settle() == [])
        }
    }

    @Test func aQueueWithAKeyOfTheWrongTypeStopsNothingElse() async throws {
        try await use { broker, redis in
            let session = TestSession(broker.broker)
            let other = QueueSettings(name: broker.queue.name + ".other")
            try await session.consume(other)
            try await session.consume(broker.queue)
            try await redis("SET", redis.keys.list(other.name, step: 0), "text")
            #expect(await session.next() == ["cancelled"])
            try await broker.fill("a")
            #expect(await session.next() == ["1:a"])
            let error = await #expect(throws: BrokerError.self) { try await session.consume(other) }
            #expect(error?.kind == .notFound && error?.reason.contains("WRONGTYPE") == true)
        }
    }

    /// Celery's senders need not know `unacked_key`, and apps use it to share a database.
    @Test func messagesInAnotherAppsHashAreNotLost() async throws {
        try await use { broker, redis in
            var configuration = try #require(broker.broker as? RedisBroker).configuration
            configuration.broker.redis.unackedKey = "a:1"
            configuration.broker.redis.unackedIndexKey = "b:2"
            let other = BrokerFixture(RedisBroker(configuration))
            try await broker.fill("held")
            let reader = other.client.reader()
            let name = broker.queue.name
            _ = try await reader.perform { (queues) throws(BrokerError) in try queues.take(from: name) }
            let lease = try #require(try await redis("ZRANGE", redis.keys.leases, 0, 0).array?.first?.text)
            let script = try #require(broker.broker as? RedisBroker).scripts.releaseLease
            try await redis("EVAL", script.source, 1, redis.keys.leases, lease)
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            try await other.client.publish(broker.message("later"), delay: .milliseconds(50), isFine: true)
            #expect(await session.next(2) == ["1:held!", "2:later"])
            let left = try await redis("EXISTS", redis.keys.settings.keyPrefix + "a:1", redis.keys.own + "stores")
            #expect(left == .integer(0))
        }
    }

    @Test func noQueueTakesTheNameOfASharedKey() async throws {
        try await use { broker, redis in
            let messages = ["unacked", "chard:broker:leases"].map { broker.message("a", to: $0, mandatory: false) }
            let failures = await broker.client.failures(of: messages, timeout: .seconds(30))
            #expect(failures.map(\.error.kind) == [.invalid, .invalid])
            let existing = try await redis("EXISTS", redis.keys.unacked, redis.keys.leases)
            #expect(existing == .integer(0))
        }
    }

    @Test func largeMessagesArriveInSeveralBatches() async throws {
        try await use { broker, _ in
            try await broker.fill()
            let padding = String(repeating: "x", count: 3 << 20)
            try await broker.client.publish((1...6).map { broker.message("\($0)" + padding) }, timeout: .seconds(120))
            let session = TestSession(broker.broker)
            try await session.consume(broker.queue)
            #expect(await session.next(6) == (1...6).map { "\($0):\($0)" + padding })
        }
    }

    @Test func settingsCannotEndALuaString() async throws {
        var configuration = WorkerConfiguration()
        configuration.broker.urls = [try BrokerURL(try #require(BrokerUnderTest.redisURL))]
        configuration.broker.redis.keyPrefix = TaskID.make() + "']] error('1\\2\n\0é*"
        configuration.broker.redis.separator = "'"
        configuration.broker.redis.prioritySteps = Array(0...9)
        let broker = BrokerFixture(RedisBroker(configuration))
        try await broker.fill()
        try await broker.client.publish([try message("late", priority: 8, broker), broker.message("soon")])
        #expect(try await broker.contents(removing: true) == ["soon", "late"])
    }
}
