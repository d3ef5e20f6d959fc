import CeleryProtocol
import ChardAMQP
import Testing

@testable import ChardEngine

/// On Redis under `-A`, the priorities of prefetched tasks count before those of their queues.
struct KombuOrderTests {
    /// The lanes in the order of their starts. Each lane has its priority, and the priorities of its messages.
    private func starts(_ lanes: (priority: Int, messages: [UInt8])..., isKombuOrder: Bool = true) throws -> [Int] {
        var dispatch = PriorityDispatch(
            lanes: lanes.map { ($0.priority, 1000) },
            kombuOrder: isKombuOrder ? RedisBrokerSettings() : nil
        )
        for (index, lane) in lanes.enumerated() {
            for priority in lane.messages { dispatch.add(try entry(priority: priority), lane: index) }
        }
        return lanes.flatMap(\.messages).compactMap { _ in dispatch.next()?.lane }
    }

    private func entry(priority: UInt8) throws -> PriorityDispatch.Entry {
        var properties = BasicProperties()
        properties.priority = priority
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
        return PriorityDispatch.Entry(batch: DeliveryBatch(bytes: bytes, deliveries: [delivery]), index: 0, epoch: 0)
    }

    @Test func theMostUrgentTaskGoesFirstWhateverItsQueue() throws {
        #expect(try starts((9, [9, 9]), (5, [0, 0, 3])) == [1, 1, 1, 0, 0])
        #expect(try starts((9, [9, 9]), (5, [0, 0, 3]), isKombuOrder: false) == [0, 0, 1, 1, 1])
    }

    @Test func prioritiesOfOneStepAreEqual() throws {
        #expect(try starts((5, [2, 2]), (5, [0, 0])) == [0, 1, 0, 1])
        #expect(try starts((5, [0, 0]), (6, [2, 2])) == [1, 1, 0, 0])
    }

    @Test func anUrgentTaskIsNotHiddenByThoseBeforeIt() throws {
        #expect(try starts((5, [9, 9, 0, 9]), (5, [6, 6])) == [0, 0, 0, 1, 1, 0])
    }

    @Test func aPrefetchedTaskIsNotStarved() throws {
        let order = try starts((5, Array(repeating: 0, count: 100)), (5, [9]))
        #expect(order.firstIndex(of: 1) == PriorityDispatch.patience)
    }
}
