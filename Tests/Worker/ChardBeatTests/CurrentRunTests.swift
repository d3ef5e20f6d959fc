import Testing

@testable import ChardBeat

@Suite("Whether the previous run still exists")
struct CurrentRunTests {
    private let sent = CurrentRun(id: "id", queue: "q", sent: 0)
    private let nowhere = RunEvidence(repliers: ["w"])

    private func run(
        from start: CurrentRun? = nil,
        limit: Double? = nil,
        _ steps: (Double, RunEvidence)...
    ) -> CurrentRun {
        var run = start ?? sent
        for (now, evidence) in steps { _ = run.update(with: evidence, timeLimit: limit, now: now) }
        return run
    }

    @Test func aRunEndsWithItsResultOrAfterTwoSearchesInVain() {
        #expect(run((1, RunEvidence(hasEnded: true))).state == .ended)
        #expect(run((1, nowhere)).state == .missing)
        #expect(run((1, nowhere), (2, nowhere)).state == .ended)
        #expect(run((1, nowhere), (2, RunEvidence(location: .running, worker: "w")), (3, nowhere)).state == .missing)
    }

    @Test(arguments: [CurrentRun.State.running, .reserved, .delayed, .parked, .process])
    func aRunThatIsFoundBlocksHoweverOldItIs(location: CurrentRun.State) {
        #expect(run((1e7, RunEvidence(location: location)), (2e7, RunEvidence(location: location))).state == location)
    }

    @Test func aBacklogHidesARunUnlessItCannotStart() {
        let backlog = RunEvidence(mayBeQueued: true)
        #expect(run((1, backlog), (1e7, backlog)).state == .queued)
        let expired = RunEvidence(cannotStart: true, mayBeQueued: true)
        #expect(run((1, expired), (2, expired)).state == .ended)
    }

    @Test func markersFollowAtDoublingIntervalsAndOnlyToConsumedQueues() {
        var run = sent
        let backlog = RunEvidence(mayBeQueued: true, hasConsumers: true)
        #expect((1...100).filter { run.update(with: backlog, timeLimit: nil, now: Double($0)) } == [10, 20, 40, 80])
        let sends = run.update(with: RunEvidence(mayBeQueued: true), timeLimit: nil, now: 1000)
        #expect(!sends)
    }

    @Test func aCountdownBlocksUntilItEnds() {
        var delayed = sent
        delayed.eta = 100
        #expect(run(from: delayed, (1, nowhere), (99, nowhere)).state == .delayed)
        #expect(run(from: delayed, (101, nowhere), (102, nowhere)).state == .ended)
    }

    @Test func aWorkerThatFallsSilentGetsTimeToFinish() {
        let running = run((1, RunEvidence(location: .running, worker: "w")))
        let silence = RunEvidence()
        #expect(run(from: running, (2, silence), (59, silence)).state == .unconfirmed)
        #expect(run(from: running, (60.999, silence)).state == .unconfirmed)
        #expect(run(from: running, (61, silence)).state == .missing)
        #expect(run(from: running, limit: 600, (600.999, silence)).state == .unconfirmed)
        #expect(run(from: running, limit: 600, (601, silence)).state == .missing)
        #expect(run(from: running, (62, silence), (63, silence)).state == .ended)
        #expect(run(from: running, limit: 600, (62, silence), (599, silence)).state == .unconfirmed)
        #expect(run(from: running, (2, nowhere), (3, nowhere)).state == .ended, "it has replied, and has no such task")
    }

    @Test func aSilentConsumerBlocksForADayAtMost() {
        let doubt = RunEvidence(isIncomplete: true)
        #expect(run((1, doubt), (86_000, doubt)).state == .unconfirmed)
        #expect(run((86_399.999, doubt)).state == .unconfirmed)
        #expect(run((86_400, doubt)).state == .missing)
        #expect(run((86_401, doubt), (86_402, doubt)).state == .ended)
    }

    @Test func aLongRunIsSearchedForEveryTenSeconds() {
        #expect(run((3600, RunEvidence(location: .running, worker: "w"))).nextCheck == 3610)
    }

    @Test func itIsStoredAsItIs() {
        let run = self.run((1, RunEvidence(location: .running, worker: "w")))
        #expect(CurrentRun(text: run.text) == run && CurrentRun(text: "junk") == nil)
    }
}
