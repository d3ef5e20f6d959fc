import Testing

@testable import ChardEngine

struct HeldCountTests {
    @Test(arguments: [(prefetch: 1, slots: 1, needed: 1), (4, 4, 1), (4, 1, 2), (16, 4, 7), (1, 4, 1)])
    func aWindowIsCrowdedBeforeASlotLacksAPlace(prefetch: Int, slots: Int, needed: Int) {
        var held = HeldCount()
        for _ in 0..<needed {
            #expect(!held.crowds(prefetch: prefetch, slots: slots))
            held.change(by: 1)
        }
        #expect(held.crowds(prefetch: prefetch, slots: slots))
        #expect(!held.crowds(prefetch: 0, slots: slots))
    }

    @Test func aMessageOfAnEarlierConsumerFreesNoPlaceOfTheCurrentOne() {
        var held = HeldCount()
        held.change(by: 1)
        held.startWindow()
        #expect(!held.crowds(prefetch: 1, slots: 1))

        held.change(by: 1)
        #expect(held.count == 2)
        held.change(by: -1)
        #expect(held.crowds(prefetch: 1, slots: 1))
        held.change(by: -1)
        #expect(!held.crowds(prefetch: 1, slots: 1))
        #expect(held.count == 0)
    }
}
