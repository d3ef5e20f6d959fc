import Testing

@testable import ChardEngine

/// Starts of a rate-limited task, times in milliseconds.
struct RateLedgerTests {
    private static let millisecond: Int64 = 1_000_000

    /// The starts of a backlog whose worker asks at these times.
    private func starts(at times: some Sequence<Int64>, interval: Int64, since: Int64?) -> [Int64] {
        var ledger = RateLedger(interval: interval * Self.millisecond)
        var starts: [Int64] = []
        for now in times {
            while ledger.take(now: now * Self.millisecond, waitingSince: since.map { $0 * Self.millisecond }) == nil {
                starts.append(now)
            }
        }
        return starts
    }

    @Test func aBacklogIsSpreadEvenly() {
        #expect(starts(at: 1000...1300, interval: 100, since: 1000) == [1000, 1100, 1200, 1300])
    }

    @Test func idleTimeIsNotSavedUp() {
        #expect(starts(at: [1000, 5000, 5050, 5100], interval: 100, since: nil) == [1000, 5000, 5100])
    }

    @Test func aLateStartDoesNotPushBackTheNext() {
        #expect(starts(at: [1000, 1115, 1199, 1200], interval: 100, since: 1000) == [1000, 1115, 1200])
    }

    @Test func whatAStallHeldUpCatchesUpAtDoubleTheRate() {
        let starts = starts(at: 800..<2600, interval: 100, since: 0)
        #expect(starts.prefix(4) == [800, 850, 900, 950])
        #expect(starts.filter { $0 < 2500 }.count == 25, "nothing is lost in the end")
        #expect(zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= 50 })
    }

    @Test func aLongStallIsNotMadeUpFor() {
        #expect(starts(at: 60_000..<70_000, interval: 100, since: 0).count == 110)
    }

    @Test func aHighRateIsMetByThreadsThatWakeUpLate() {
        #expect(starts(at: stride(from: 0, to: 2000, by: 15), interval: 10, since: 0).count >= 198)
    }

    @Test func aRefundedTokenIsThereAgain() {
        var ledger = RateLedger(interval: 100 * Self.millisecond)
        #expect(ledger.take(now: 0) == nil)
        #expect(ledger.take(now: 0) == 100 * Self.millisecond)
        ledger.refund()
        #expect(ledger.take(now: 0) == nil)
        #expect(ledger.take(now: 0) == 100 * Self.millisecond)
    }

    @Test func theLongestIntervalDoesNotOverflow() {
        var ledger = RateLedger(interval: .max)
        #expect(ledger.take(now: 5) == nil)
        #expect(ledger.take(now: 5) == Int64.max - 5)
    }
}
