import CeleryProtocol
import ChardAMQP
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

/// Many tasks with one call.
@Suite(
    .disabled(if: ServersUnderTest.broker == nil || ServersUnderTest.redis == nil, ServersUnderTest.reason),
    .timeLimit(.minutes(5))
)
struct PublishingTests {
    private let queues = [ServersUnderTest.name(), ServersUnderTest.name()]

    private func call(_ number: Int) -> TaskCall {
        TaskCall("test.step", args: [.int(number)], SendOptions(queue: queues[number % 2]))
    }

    @Test func theyArriveInOrderWhereNoQueueWasYet() async throws {
        let celery = Celery(configuration: try ServersUnderTest.configuration(queue: QueueSettings(name: queues[0])))
        defer { celery.close() }
        let ids = try await celery.send((0..<4000).map(call))
        #expect(Set(ids).count == 4000)
        for (place, queue) in queues.enumerated() {
            let numbers = try await celery.publisher.perform { (broker) throws(AMQPError) in
                var numbers: [String] = []
                while let batch = try broker.take(from: queue) {
                    let body = batch.bytes[batch.deliveries[0].body]
                    numbers.append(
                        String(decoding: body.dropFirst(2).prefix { $0 != UInt8(ascii: "]") }, as: UTF8.self)
                    )
                }
                try broker.delete(queue)
                return numbers
            }
            #expect(numbers == stride(from: place, to: 4000, by: 2).map(String.init))
        }
    }

    @Test func ofThoseWithAWrongOneNoneIsSent() async throws {
        let celery = Celery(configuration: try ServersUnderTest.configuration(queue: QueueSettings(name: queues[0])))
        defer { celery.close() }
        var calls = (0..<4000).map(call)
        calls[3999].options.id = String(repeating: "x", count: 300)
        await #expect(throws: AMQPFormatError.self) { try await celery.send(calls) }
        for queue in queues {
            await #expect(throws: AMQPError.self, "nobody has declared it") {
                try await celery.publisher.perform { (broker) throws(AMQPError) in
                    _ = try broker.status(of: queue)
                }
            }
        }
    }

    /// Otherwise a million would have to be through before the time of one is over.
    @Test func onlySoManyWaitForTheBroker() async throws {
        var configuration = try ServersUnderTest.configuration(queue: QueueSettings(name: queues[0]))
        configuration.broker.urls = [try BrokerURL("amqp://127.0.0.1:1")]
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        let message = BrokerMessage(exchange: "", routingKey: queues[0], properties: [], body: [])
        var publishing = ChunkedPublisher(by: celery, timeout: .milliseconds(300))
        var parts = 0
        await #expect(throws: AMQPError.self) {
            while parts < 100 {
                try await publishing.add([message])
                parts += 1
            }
        }
        #expect(parts == 12)
    }
}
