import ChardTestClock
import ChardTestSettings
import ChardTestWaiting
import Testing

@testable import ChardEngine

struct SlowPublishWatchTests {
    @Test func eachSlowPublishIsReportedOnceAfterTwoSeconds() async throws {
        let clock = VirtualClock()
        let lines = Tally<String>()
        let watch = SlowPublishWatch(clock: clock, logger: .telling(lines))
        let quick = watch.begin(warning: "quick")
        try await clock.advance(by: .seconds(1))
        _ = watch.begin(warning: "slow")
        watch.end(quick)
        #expect(try await clock.around(.seconds(3)) { lines.values } == [[], ["slow"]])

        try await clock.advance(by: .seconds(7))
        #expect(clock.nextWakeUp == nil, "an idle worker has no timer")
        _ = watch.begin(warning: "later")
        #expect(try await clock.around(.seconds(12)) { lines.values } == [["slow"], ["slow", "later"]])
    }
}
