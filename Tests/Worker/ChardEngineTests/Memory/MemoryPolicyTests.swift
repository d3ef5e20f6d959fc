import ChardIO
import Testing

@testable import ChardEngine

/// With a limit of 1024 MiB, the margin is 32 MiB.
struct MemoryPolicyTests {
    private let policy = MemoryPolicy(limit: 1024 << 20)

    /// The samples that call for a kill. Each has the used MiB and a time in milliseconds.
    private func alarms(_ samples: [(used: Int, time: Int64)]) -> [Int] {
        var policy = policy
        return samples.filter { policy.isAboutToRunOut(used: $0.used << 20, at: time($0.time)) }.map(\.used)
    }

    private func time(_ milliseconds: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: milliseconds * 1_000_000) }

    private func child(_ pid: Int32, _ growth: Int, isBusy: Bool = true) -> MemoryPolicy.Child {
        MemoryPolicy.Child(pid: pid, growth: growth << 20, isBusy: isBusy)
    }

    @Test(arguments: [64, 200, 512, 4096, 65_536])
    func noPeakOf96PercentIsKilled(limit: Int) {
        var policy = MemoryPolicy(limit: limit << 20)
        let alarms = [0, 50, 96, 96, 10, 96].enumerated().filter { index, percent in
            policy.isAboutToRunOut(used: (limit << 20) / 100 * percent, at: time(Int64(index)))
        }
        #expect(alarms.isEmpty)
    }

    @Test func steadyUsageIsNeverKilled() {
        #expect(alarms([(1020, 0), (1020, 10), (1019, 60_000)]).isEmpty)
    }

    @Test func slowGrowthGetsCloserToTheLimitThanFastGrowth() {
        #expect(alarms((980...1010).map { ($0, Int64($0) * 100) }) == [1009])
        #expect(alarms([(984, 0), (988, 1), (992, 2), (996, 3), (1000, 4)]) == [996])
    }

    @Test func aSecondKillWaitsUntilTheFirstHasFreedMemoryOrForOneSecond() {
        #expect(alarms([(1000, 0), (1010, 1), (1012, 2), (900, 30), (1011, 60)]) == [1010, 1011])
        #expect(alarms([(1000, 0), (1010, 1), (1012, 1000), (1013, 1001)]) == [1010, 1013])
    }

    @Test func samplesAreFrequentOnlyWhileUsageRisesNearTheLimit() {
        var policy = policy
        let intervals = [(192, 0), (970, 200), (970, 201), (970, 400)].map { (used: Int, at: Int64) in
            _ = policy.isAboutToRunOut(used: used << 20, at: time(at))
            return policy.interval
        }
        #expect(intervals == [.milliseconds(200), .milliseconds(5), .milliseconds(5), .milliseconds(10)])
    }

    @Test func theVictimIsAnIdleChildOrElseTheOneThatHasGrownMost() {
        let busy = [child(1, 200), child(2, 500)]
        #expect(policy.victim(among: busy + [child(3, 40, isBusy: false)])?.pid == 3)
        #expect(policy.victim(among: busy + [child(3, 5, isBusy: false)])?.pid == 2)
        #expect(policy.victim(among: [child(1, 5), child(2, 31)]) == nil)
    }
}
