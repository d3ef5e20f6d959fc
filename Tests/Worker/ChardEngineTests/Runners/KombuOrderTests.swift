import CeleryProtocol
import ChardAMQP
import ChardIO
import Testing

@testable import ChardEngine

/// On Redis under `-A`, prefetched tasks start in the order in which Celery would have fetched them.
struct KombuOrderTests {
    private struct Message {
        var lane: Int
        var priority: UInt8 = 0
        var fetch: Int64 = 1
        var isForFreeSlot = false
    }

    /// The places of the messages, in the order of their starts.
    private func starts(_ messages: Message..., lanes: [Int] = [5, 5], isKombuOrder: Bool = true) throws -> [Int] {
        var dispatch = PriorityDispatch(
            lanes: lanes.map { ($0, 1000) },
            kombuOrder: isKombuOrder ? RedisBrokerSettings() : nil
        )
        for (place, message) in messages.enumerated() {
            var entry = PriorityDispatch.Entry(batch: try batch(of: message), index: 0, epoch: place)
            entry.receivedAt = MonotonicTime(nanoseconds: message.fetch)
            entry.isForFreeSlot = message.isForFreeSlot
            dispatch.add(entry, lane: message.lane)
        }
        return messages.compactMap { _ in dispatch.next()?.entry.epoch }
    }

    private func batch(of message: Message) throws -> DeliveryBatch {
        var properties = BasicProperties()
        properties.priority = message.priority
        let bytes = try properties.encoded()
        let delivery = BrokerDelivery(
            channel: 0,
            redelivered: false,
            deliveryTag: 1,
            exchange: 0..<0,
            routingKey: 0..<0,
            properties: bytes.indices,
            body: 0..<0
        )
        return DeliveryBatch(bytes: bytes, deliveries: [delivery])
    }

    @Test func inOneFetchTheMostUrgentTaskGoesFirstWhateverItsQueue() throws {
        let bulk = Message(lane: 0, priority: 9)
        let urgent = Message(lane: 1)
        #expect(try starts(bulk, bulk, urgent, urgent, lanes: [9, 5]) == [2, 3, 0, 1])
        #expect(try starts(bulk, bulk, urgent, urgent, lanes: [9, 5], isKombuOrder: false) == [0, 1, 2, 3])
    }

    @Test func inOneStepTheStrategyDecides() throws {
        let first = Message(lane: 0)
        let second = Message(lane: 1, priority: 2)
        #expect(try starts(first, first, second, second) == [0, 2, 1, 3])
        #expect(try starts(first, first, second, second, lanes: [5, 6]) == [2, 3, 0, 1])
    }

    @Test func noTaskPassesThoseOfAnEarlierFetch() throws {
        let bulk = Message(lane: 0, priority: 9)
        let urgent = Message(lane: 1, fetch: 2)
        #expect(try starts(bulk, bulk, urgent, lanes: [5, 9]) == [0, 1, 2])
    }

    @Test func aTaskThatWasFetchedForAFreeSlotPassesOnlyThoseThatAreNoMoreUrgent() throws {
        let early = Message(lane: 0, priority: 3)
        #expect(try starts(early, early, Message(lane: 1, priority: 0, fetch: 2, isForFreeSlot: true)) == [2, 0, 1])
        #expect(try starts(early, early, Message(lane: 1, priority: 3, fetch: 2, isForFreeSlot: true)) == [0, 2, 1])
        #expect(try starts(early, early, Message(lane: 1, priority: 9, fetch: 2, isForFreeSlot: true)) == [0, 1, 2])
    }
}
