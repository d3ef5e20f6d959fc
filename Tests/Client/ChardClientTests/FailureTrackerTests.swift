import ChardIO
import ChardTestSettings
import Logging
import Testing

@testable import ChardClient

struct FailureTrackerTests {
    private struct Outage: Error {}

    /// - Parameter attempts: The seconds at which it failed.
    @Test(arguments: [([0], 11, true), ([0, 1, 3], 11, true), ([0, 1, 3, 6], 9, true), ([0, 1, 3, 6], 11, false)])
    func onlyALastingFailureFailsTheHealthCheck(attempts: [Int], second: Int, isFine: Bool) {
        let tracker = FailureTracker(logger: .silent)
        let start = MonotonicTime.now
        for attempt in attempts { tracker.note("storing", Outage(), at: start.advanced(by: .seconds(attempt))) }
        #expect((tracker.verdict(at: start.advanced(by: .seconds(second))) == .fine) == isFine)
    }

    @Test func aWarningFailsNoProbe() {
        let tracker = FailureTracker(logger: .silent)
        let start = MonotonicTime.now
        for second in [0, 6] {
            tracker.note("calling", Outage(), isWarning: true, at: start.advanced(by: .seconds(second)))
        }
        let later = start.advanced(by: .seconds(11))
        #expect(tracker.verdict(at: later) == .fine)
        #expect(tracker.warning(at: later) == "Outage()")
    }
}
