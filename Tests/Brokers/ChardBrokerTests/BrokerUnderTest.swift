import ChardClient
import ChardMemory
import ChardRabbitMQ
import Foundation
import Testing

/// An implementation of the broker contract. A new one needs a case here, and must pass every test of this target.
enum BrokerUnderTest: CaseIterable {
    case memory
    case rabbitMQ

    private static let url = ProcessInfo.processInfo.environment["CHARD_TEST_BROKER_URL"]

    /// `make test` starts a RabbitMQ and sets `CHARD_TEST_BROKER_URL`.
    static var available: [BrokerUnderTest] { url == nil ? [.memory] : allCases }

    /// Runs `body` with a queue of its own, which is not declared yet.
    func use(_ body: (BrokerFixture) async throws -> Void) async throws {
        let fixture = BrokerFixture(try make())
        var failure: (any Error)?
        do { try await body(fixture) } catch { failure = error }
        try await fixture.client.perform { [queue = fixture.queue] (queues) throws(BrokerError) in
            for name in [queue.name, queue.deadLetterQueue, "chard.delay.to.\(queue.name)"] { try queues.delete(name) }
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
        }
    }
}

struct BrokerFixture {
    let broker: any Broker
    let client: any BrokerClient
    let queue = QueueSettings(name: "chard-test-\(UUID().uuidString)")

    init(_ broker: any Broker) { (self.broker, client) = (broker, broker.silentClient(name: "chard test")) }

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

    /// The bodies in a queue, which stay there.
    func contents(of name: String? = nil) async throws -> [String] {
        try await client.perform { [name = name ?? queue.name] (queues) throws(BrokerError) in
            var bodies: [String] = []
            while let batch = try queues.take(from: name) { bodies += batch.bodies }
            return bodies
        }
    }

    /// A broker may requeue a moment after it has closed a channel.
    func waitUntilReady(_ count: Int) async throws {
        let deadline = ContinuousClock.now + .seconds(30)
        while try await client.status(of: queue.name)?.messages != count {
            try #require(ContinuousClock.now < deadline, "\(count) messages did not become ready")
            try await Task.sleep(for: .milliseconds(5))
        }
    }
}

extension DeliveryBatch {
    var bodies: [String] { deliveries.map { String(decoding: bytes[$0.body], as: UTF8.self) } }
}
