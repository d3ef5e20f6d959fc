import ChardAMQP
import Testing

@testable import ChardRabbitMQ

struct FetchConsumerTests {
    private static let empty = QueueStatus(messages: 0, consumers: 1)
    private static let filled = QueueStatus(messages: 3, consumers: 1)
    /// What RabbitMQ reports for a quorum queue without a leader.
    private static let unknown = QueueStatus(messages: 0, consumers: 0)

    @Test(arguments: [
        ([unknown, empty], [FetchConsumer.Step.wait, .cancel]),
        // This consumer or another has taken the last message.
        ([filled, empty, empty], [.wait, .countLater, .cancel]),
        ([unknown, filled, empty, empty], [.wait, .countLater, .countLater, .cancel]),
        ([unknown, unknown, empty, empty], [.wait, .countLater, .countLater, .cancel]),
    ])
    func aQueueIsEmptyAfterTwoCountsOfZero(counts: [QueueStatus], steps: [FetchConsumer.Step]) {
        var consumer = FetchConsumer(for: [1, 2])
        #expect(counts.map { consumer.counted($0) } == steps)
        #expect(consumer.isQueueEmpty && consumer.waiting == [1, 2])
    }

    @Test(arguments: [empty, filled]) func theFirstDeliveryEndsTheConsumer(after: QueueStatus) {
        var consumer = FetchConsumer(for: [1, 2, 3])
        _ = consumer.counted(Self.filled)
        let first = consumer.delivered()
        let second = consumer.delivered()
        #expect(first == (1, .cancel) && second == (2, .wait))
        #expect(consumer.counted(after) == .wait)
        #expect(consumer.waiting == [3] && consumer.isQueueEmpty == (after == Self.empty))
    }

    @Test func aLostDeliveryDoesNotCountAsAnEmptyQueue() {
        var consumer = FetchConsumer(for: [1])
        let steps = (1...FetchConsumer.maxCounts).map { _ in consumer.counted(Self.filled) }
        #expect(steps.last == .cancel && !consumer.isQueueEmpty && consumer.waiting == [1])
    }
}
