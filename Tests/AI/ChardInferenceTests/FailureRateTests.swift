import Testing

@testable import ChardInference

@Suite struct FailureRateTests {
    private let start = ContinuousClock.now

    /// Records calls, where `x` is a failure, and returns whether the last one starts a pause.
    private func record(_ calls: String, in rate: inout FailureRate, at seconds: Int = 0) -> Bool {
        let now = start + .seconds(seconds)
        return calls.map { rate.record(isFailure: $0 == "x", now: now, BreakerSettings()) }.last ?? false
    }

    @Test(arguments: [("xxxxxxxxx", false), ("xxxxxxxxxx", true), (".....xxxxx", true), ("......xxxxx", false)])
    func callsPauseAtTheErrorRateAndTheMinimumOfCalls(calls: String, pauses: Bool) {
        var rate = FailureRate()
        #expect(record(calls, in: &rate) == pauses)
    }

    @Test(arguments: [(59, true), (60, false)])
    func onlyCallsInTheWindowCount(seconds: Int, pauses: Bool) {
        var rate = FailureRate()
        #expect(!record("xxxxxxxxx", in: &rate))
        #expect(record("x", in: &rate, at: seconds) == pauses)
    }

    @Test func afterAPauseTheNextCallDecides() {
        var rate = FailureRate()
        #expect(record("xxxxxxxxxx", in: &rate))
        #expect(record("x", in: &rate, at: 100))
        #expect(!record(".x", in: &rate, at: 130))
    }
}
