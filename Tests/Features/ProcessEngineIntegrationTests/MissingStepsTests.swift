import Testing

@testable import ProcessEngine

@Suite struct MissingStepsTests {
    private static let certain = MissingSteps.Finding.missing(isCertain: true)
    private static let doubtful = MissingSteps.Finding.missing(isCertain: false)
    private static let day = MissingSteps.uncertainTimeout

    /// The times of the searches that declare the step lost, with a grace of 100.
    private func verdicts(_ searches: KeyValuePairs<Int, MissingSteps.Finding>) -> [Int] {
        var record = MissingSteps(since: 0)
        return searches.filter { record.update("a", of: "p", with: $0.value, grace: 100, now: $0.key) }.map(\.key)
    }

    @Test func aStepIsLostAfterThreeMissesAndTheGrace() {
        #expect(verdicts([0: Self.certain, 1: Self.certain, 99: Self.certain, 100: Self.certain]) == [100])
        #expect(verdicts([0: Self.certain, 500: Self.certain, 501: Self.certain]) == [501])
    }

    @Test func aStepThatIsFoundStartsAgain() {
        #expect(verdicts([0: Self.certain, 1: Self.certain, 2: .found, 100: Self.certain, 300: Self.certain]).isEmpty)
    }

    @Test func aBacklogNeverCounts() {
        #expect(verdicts([0: Self.certain, 1: Self.certain, 2: Self.certain, 9 * Self.day: .unknown]).isEmpty)
    }

    @Test func aStepThatCouldBeElsewhereIsAwaitedForADay() {
        let doubtful = Self.doubtful
        let day = Self.day
        #expect(verdicts([0: doubtful, 1: doubtful, day - 1: doubtful, day: doubtful]) == [day])
    }

    @Test func aCeleryWorkerIsRememberedForADay() {
        var record = MissingSteps(since: 0)
        record.noteCeleryWorkers(on: ["a"], now: 0)
        record.noteCeleryWorkers(on: [], now: Self.day - 1)
        #expect(record.celeryQueues == ["a": 0])
        record.noteCeleryWorkers(on: [], now: Self.day)
        #expect(record.celeryQueues.isEmpty)
    }
}
