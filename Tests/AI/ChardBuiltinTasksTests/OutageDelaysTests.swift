import Testing

@testable import ChardBuiltinTasks

@Suite struct OutageDelaysTests {
    let now = ContinuousClock.now

    @Test func theDelayGrowsWithTheOutage() {
        var delays = OutageDelays()
        #expect(delays.next(outage: .zero, now: now, random: 0) == .seconds(2))
        #expect(delays.next(outage: .seconds(40), now: now, random: 1) == .seconds(10))
        #expect(delays.next(outage: .seconds(3_600), now: now, random: 1) == .seconds(30))
    }

    @Test func noTaskReturnsBeforeTheServerHasAskedFor() {
        var delays = OutageDelays()
        #expect(delays.next(outage: .zero, atLeast: .seconds(90), now: now, random: 0) == .seconds(90))
        #expect(delays.next(outage: .zero, atLeast: .seconds(90), now: now, random: 1) == .seconds(92))
    }

    @Test func aLargeBacklogReturnsAtALimitedRate() {
        var delays = OutageDelays()
        let all = (0..<100_000).map { _ in delays.next(outage: .zero, now: now, random: 1) }
        #expect(all.count { $0 <= .seconds(10) } == 2_000)
        #expect(all.max() == .seconds(300))
    }
}
