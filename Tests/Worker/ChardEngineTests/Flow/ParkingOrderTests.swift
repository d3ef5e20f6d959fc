import ChardAMQP
import ChardIO
import ChardTestWaiting
import Synchronization
import Testing

@testable import ChardEngine

@Suite struct ParkingOrderTests {
    @Test func nobodyOvertakesOneWhoWaitsForAnAnswer() {
        var order = ParkingOrder<String>()
        order.add("before", at: nil)
        let (slow, quick) = (order.reserve(), order.reserve())
        order.add("paused", at: nil)
        order.add("quick", at: quick)
        order.release(quick)
        #expect(order.take(10) == ["before"])
        #expect(!order.hasNext)
        order.add("slow", at: slow)
        order.release(slow)
        #expect(order.take(2) == ["slow", "quick"])
        #expect(order.take(2) == ["paused"])
        #expect(order.take(2).isEmpty)
    }

    @Test func aScreenedMessageIsNotOvertakenByOneThatGetsASlot() throws {
        let pool = RunnerPool(lanes: [(priority: 5, slots: 1)], totalSlots: nil, maxRunners: 2, hasThreads: false)
        defer { pool.stop() }
        let order = Mutex(ParkingOrder<Int>())
        let taken = Tally<Int?>()
        pool.connect(handle: { entry, _, _, _ in taken.add(entry.ticket) }, idle: {})
        pool.issueTickets { _ in order.withLock { $0.reserve() } }
        let batch = DeliveryBatch(bytes: [], deliveries: [])
        for index in 0..<3 { pool.push(PriorityDispatch.Entry(batch: batch, index: index, epoch: 1), lane: 0) }
        #expect(pool.step())
        let (_, _, candidates) = try #require(pool.takeUnscreened(1, receivedBy: .distantFuture))
        let number = candidates[0].number
        for _ in 0..<2 { pool.announceWaiting(limit: 10) { _, _ in } }
        let screened = pool.finishScreening(lane: 0, removing: [number], ordered: [number], found: [:])[number]
        #expect(screened?.isAnnounced == true, "or it would be announced again when it is parked")
        pool.finished(lane: 0)
        #expect(pool.step())
        let tickets = [taken.values[0], screened?.ticket, taken.values[1]]
        let parked = order.withLock { order in
            [2, 0, 1].map { index in
                order.add(index, at: tickets[index])
                if let ticket = tickets[index] { order.release(ticket) }
                return order.take(10)
            }
        }
        #expect(parked == [[], [0], [1, 2]])
    }

    @Test func oneWhoHasGotASlotHoldsNobodyUp() {
        var order = ParkingOrder<String>()
        let ticket = order.reserve()
        order.add("later", at: nil)
        #expect(!order.hasNext)
        order.release(ticket)
        #expect(order.take(10) == ["later"])
    }

    @Test func whoAsksLaterHoldsNobodyUp() {
        var order = ParkingOrder<String>()
        order.add("first", at: nil)
        _ = order.reserve()
        #expect(order.take(10) == ["first"])
    }
}
