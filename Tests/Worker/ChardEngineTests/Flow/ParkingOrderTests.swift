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
