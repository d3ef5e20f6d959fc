import Testing

@testable import ChardEngine

struct HeldCountdownsTests {
    @Test(arguments: [(prefetch: 1, slots: 1, needed: 1), (4, 4, 1), (4, 1, 2), (16, 4, 7), (1, 4, 1)])
    func aWindowIsCrowdedBeforeASlotLacksAPlace(prefetch: Int, slots: Int, needed: Int) {
        var countdowns = HeldCountdowns()
        for _ in 0..<needed {
            #expect(!countdowns.crowds(prefetch: prefetch, slots: slots))
            _ = countdowns.add()
        }
        #expect(countdowns.crowds(prefetch: prefetch, slots: slots))
        #expect(!countdowns.crowds(prefetch: 0, slots: slots))
    }

    @Test func aCountdownOfAnEarlierConsumerFreesNoPlaceOfTheCurrentOne() {
        var countdowns = HeldCountdowns()
        let earlier = countdowns.add()
        countdowns.startWindow()
        #expect(!countdowns.crowds(prefetch: 1, slots: 1))

        let current = countdowns.add()
        #expect(countdowns.count == 2)
        countdowns.remove(from: earlier)
        #expect(countdowns.crowds(prefetch: 1, slots: 1))
        countdowns.remove(from: current)
        #expect(!countdowns.crowds(prefetch: 1, slots: 1))
        #expect(countdowns.count == 0)
    }
}
