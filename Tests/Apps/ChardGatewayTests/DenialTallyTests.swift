import CeleryWorker
import ChardServices
import Testing

@testable import ChardGateway

@Suite struct DenialTallyTests {
    private func denial(_ client: String?, path: Int = 0) -> DenialTally.Denial {
        DenialTally.Denial(client: client, address: "192.0.2.1", request: "GET /\(path)", status: 403, detail: "no")
    }

    @Test func theFirstDenialIsWrittenAtOnceAndItsRepeatsAfterAMinute() {
        var tally = DenialTally()
        for _ in 0..<5 { tally.add(denial("shop"), now: 0) }
        let first = tally.take(now: 1)
        #expect(
            first.map(\.who) == ["shop"] && first.first?.address == "192.0.2.1" && first.first?.outcome == "403: no"
        )
        #expect(tally.take(now: 59).isEmpty)
        #expect(tally.take(now: 60).map(\.details) == ["4 more within a minute"])
        tally.add(denial("shop"), now: 61)
        #expect(tally.take(now: 61).map(\.details) == [""])
    }

    @Test func aFloodIsCountedAndHidesNoOtherClient() {
        var tally = DenialTally()
        for path in 0..<1000 { tally.add(denial(nil, path: path), now: 0) }
        tally.add(denial("shop"), now: 0)
        let entries = tally.take(now: 1, isFinal: true)
        #expect(entries.count == DenialTally.maxKinds + 2)
        #expect(entries.contains { $0.who == "shop" })
        #expect(entries.last?.details == "\(1000 - DenialTally.maxKinds) more within a minute")
    }
}
