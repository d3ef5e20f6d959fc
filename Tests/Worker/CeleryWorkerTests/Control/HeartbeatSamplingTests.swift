import ChardIO
import Testing

@testable import CeleryWorker
@testable import ChardEngine

struct HeartbeatSamplingTests {
    private let start = MonotonicTime(nanoseconds: 1_000_000_000_000)

    @Test(arguments: [0, 1, 10])
    func aWorkerInASmallFleetAlwaysListens(_ neighbours: Int) {
        var sampling = HeartbeatSampling(at: start)
        for _ in 0..<3 {
            sampling.advance(at: sampling.end, neighbours: neighbours)
            #expect(sampling.isListening)
        }
    }

    @Test(arguments: [11, 100, 1_000])
    func heartbeatsPerWorkerDoNotGrowWithTheFleet(_ neighbours: Int) {
        var sampling = HeartbeatSampling(at: start)
        sampling.advance(at: sampling.end, neighbours: neighbours, jitter: 1)
        #expect(!sampling.isListening)
        let share = Double(HeartbeatSampling.window.nanoseconds) / Double(sampling.end.nanoseconds(since: start))
        #expect(abs(share * Double(neighbours) - 10) < 0.01)
        sampling.advance(at: sampling.end, neighbours: neighbours)
        #expect(sampling.isListening)
    }

    @Test func aPauseMakesNoWorkerLookLost() {
        let roster = Roster()
        let resumed = start.advanced(by: .seconds(500))
        for name in ["alive", "dead"] { _ = roster.heard(name, interval: 2, at: start) }
        roster.resume(at: resumed)
        #expect(roster.newlyLost(at: resumed).isEmpty)
        #expect(roster.aliveCount == 2)
        _ = roster.heard("alive", interval: 2, at: resumed.advanced(by: .seconds(4)))
        #expect(roster.newlyLost(at: resumed.advanced(by: HeartbeatSampling.window)) == ["dead"])
        #expect(roster.aliveCount == 1)
    }
}
