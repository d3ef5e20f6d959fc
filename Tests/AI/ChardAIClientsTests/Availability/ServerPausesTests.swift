import Testing

@testable import ChardAIClients

@Suite struct ServerPausesTests {
    private let start = ContinuousClock.now

    @Test(arguments: [(nil, 1), (0, 1), (7, 7), (86_400, 3_600)] as [(Int?, Int)])
    func aPauseLastsAsLongAsTheServerAsksWithinLimits(asked: Int?, seconds: Int) {
        var pauses = ServerPauses()
        pauses.pause("a", reason: "busy", for: asked.map { .seconds($0) }, now: start)
        #expect(pauses.current("a", now: start + .seconds(seconds) - .milliseconds(1)) != nil)
        #expect(pauses.current("a", now: start + .seconds(seconds)) == nil)
        #expect(pauses.current("b", now: start) == nil)
    }

    @Test func rejectionsAreOneOutageUntilACallIsServed() {
        var pauses = ServerPauses()
        pauses.pause("a", reason: "first", for: .seconds(7), now: start)
        pauses.served("a", now: start + .seconds(1))
        let second = pauses.pause("a", reason: "second", for: nil, now: start + .seconds(30))
        #expect(second.reason == "first" && second.start == start)
        pauses.served("a", now: start + .seconds(31))
        #expect(pauses.byScope.isEmpty)
    }

    @Test func anOutageEndsIfNoCallTriesAgain() {
        var pauses = ServerPauses()
        pauses.pause("a", reason: "busy", for: nil, now: start)
        pauses.forgetOld(now: start + .seconds(45))
        #expect(!pauses.byScope.isEmpty)
        pauses.forgetOld(now: start + .seconds(46))
        #expect(pauses.byScope.isEmpty)
    }
}
