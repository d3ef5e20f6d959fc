import ChardClient
import ChardMemory
import ChardRabbitMQ
import ChardTestWaiting
import Foundation
import Testing

@testable import ChardRedisBroker

/// An implementation of the broker contract. A new one needs a case here, and must pass every test of this target.
enum BrokerUnderTest {
    case memory
    case rabbitMQ
    case redis

    private static let url = ProcessInfo.processInfo.environment["CHARD_TEST_BROKER_URL"]
    static let redisURL = ProcessInfo.processInfo.environment["CHARD_TEST_REDIS_URL"]

    /// `make test` starts both servers, and sets `CHARD_TEST_BROKER_URL` and `CHARD_TEST_REDIS_URL`.
    static var available: [BrokerUnderTest] {
        [.memory] + (url == nil ? [] : [.rabbitMQ]) + (redisURL == nil ? [] : [.redis])
    }

    /// Those that have a connection to lose. The simulation loses the memory broker's.
    static var servers: [BrokerUnderTest] { available.filter { $0 != .memory } }

    /// The same as `use`, with a second way to the broker that leads through a faulty link.
    func useLink(
        lease: Duration = .seconds(60),
        _ body: (BrokerFixture, _ faulty: BrokerFixture, FaultyLink) async throws -> Void
    ) async throws {
        try await use { fixture in
            var url = try #require(URLComponents(string: (self == .redis ? Self.redisURL : Self.url) ?? ""))
            let link = FaultyLink(to: try #require(url.port))
            defer { link.stop() }
            url.host = "127.0.0.1"
            url.port = link.port
            var configuration = WorkerConfiguration()
            configuration.broker.urls = [try BrokerURL(try #require(url.string))]
            configuration.broker.redis.keyPrefix = fixture.keyPrefix
            configuration.broker.redis.lease = lease
            configuration.broker.redis.timeout = .seconds(60)
            let faulty = BrokerFixture(configuration.makeBroker(), queue: fixture.queue)
            defer { faulty.client.stop() }
            try await body(fixture, faulty, link)
        }
    }

    /// Runs `body` with a queue of its own, which is not declared yet.
    func use(_ body: (BrokerFixture) async throws -> Void) async throws {
        let fixture = BrokerFixture(try make())
        var failure: (any Error)?
        do { try await body(fixture) } catch { failure = error }
        try await fixture.client.perform {
            [queue = fixture.queue, holding = fixture.holdingQueue] (queues) throws(BrokerError) in
            for name in [queue.name, queue.deadLetterQueue, holding, "chard.delay.to.\(queue.name)"] {
                try queues.delete(name)
            }
        }
        fixture.client.stop()
        if let failure { throw failure }
    }

    private func make() throws -> any Broker {
        switch self {
        case .memory:
            var queues = MemoryQueues()
            queues.routing.assumesWorkers = false
            return MemoryLink(to: MemoryServers(clock: SystemClock(), broker: queues)).stores().broker
        case .rabbitMQ:
            var configuration = WorkerConfiguration()
            configuration.broker.urls = [try BrokerURL(try #require(Self.url))]
            return RabbitMQBroker(configuration)
        case .redis:
            var configuration = WorkerConfiguration()
            configuration.broker.urls = [try BrokerURL(try #require(Self.redisURL))]
            configuration.broker.redis.keyPrefix = "chard-test-\(UUID().uuidString):"
            return RedisBroker(configuration)
        }
    }
}

struct BrokerFixture {
    let broker: any Broker
    let client: any BrokerClient
    let queue: QueueSettings

    init(_ broker: any Broker, queue: QueueSettings = QueueSettings(name: "chard-test-\(UUID().uuidString)")) {
        self.broker = broker
        self.queue = queue
        client = broker.silentClient(name: "chard test")
    }

    var keyPrefix: String { (broker as? RedisBroker)?.keys.settings.keyPrefix ?? "" }

    var holdingQueue: String { ParkedMessage.holdingQueue(0, of: queue.name) }

    /// An app that has this broker.
    var celery: Celery {
        var stores = MemoryLink(to: MemoryServers(clock: SystemClock())).stores()
        stores.broker = broker
        return Celery(configuration: WorkerConfiguration(), logger: nil, stores: stores)
    }

    func message(_ body: String, to key: String? = nil, exchange: String = "", mandatory: Bool = true) -> BrokerMessage
    {
        let key = key ?? queue.name
        return BrokerMessage(
            exchange: exchange,
            routingKey: key,
            mandatory: mandatory,
            properties: [0, 0],
            body: Array(body.utf8)
        )
    }

    /// Declares the queue, and publishes these bodies to it.
    func fill(_ bodies: String...) async throws {
        try await client.perform { [queue] (queues) throws(BrokerError) in try queues.declare(queue) }
        try await client.publish(bodies.map { message($0) })
    }

    /// The bodies in a queue.
    func contents(of name: String? = nil, removing: Bool = false) async throws -> [String] {
        try await client.perform { [name = name ?? queue.name] (queues) throws(BrokerError) in
            var bodies: [String] = []
            while let batch = try queues.take(from: name) {
                bodies += batch.bodies
                if removing { try queues.acknowledge(batch.deliveries.map(\.deliveryTag)) }
            }
            return bodies
        }
    }

    /// A broker may requeue a moment after it has closed a channel.
    func waitUntilReady(_ count: Int, in name: String? = nil) async throws {
        try await eventually("\(count) messages are ready", within: .seconds(30)) {
            try await client.status(of: name ?? queue.name)?.messages == count
        }
    }
}

extension DeliveryBatch {
    var bodies: [String] { deliveries.map { String(decoding: bytes[$0.body], as: UTF8.self) } }
}
