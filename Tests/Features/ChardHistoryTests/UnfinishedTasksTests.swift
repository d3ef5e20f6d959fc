import CeleryProtocol
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardHistory
@testable import ChardMonitorModel

struct UnfinishedTasksTests {
    private let now = Fixture.now

    @Test(arguments: [
        ("started", "SUCCESS", 6.0, "SUCCESS"), ("started", "FAILURE", 6, "FAILURE"),
        ("received", "REVOKED", 59, "REVOKED"), ("retried", "REVOKED", -9, "REVOKED"),
        // Still running, the result of an earlier run, and an event that may be on its way.
        ("started", "REVOKED", 6, "STARTED"), ("started", "FAILURE", -9, "STARTED"),
        ("started", "SUCCESS", 59, "STARTED"),
    ])
    func theResultBackendCorrectsTheState(event: String, stored: String, done: Double, state: String) async throws {
        let history = try Fixture.history()
        try await history.add([Fixture.event(event, "t")], now: now)
        let task = try #require(try await history.task("t"))
        let result = TaskRecord(id: "t", name: nil, state: stored, timestamp: now + done)
        _ = try await history.settle(task, as: result, now: now + 60)
        #expect(try await history.task("t")?.state == state)
        #expect(try await history.task("t")?.worker == "celery@one")
    }

    @Test func aStoredOutcomeCountsOnceForEachRun() async throws {
        let history = try Fixture.history()
        func failures() async throws -> Int { try await history.totals(ofName: "n", from: now - 120).attempts.failed }
        try await history.add([Fixture.event("started", "t", ["name": "n"])], now: now)
        let task = try #require(try await history.task("t"))
        let result = TaskRecord(id: "t", name: nil, state: "FAILURE", timestamp: now + 1)
        #expect(try await history.settle(task, as: result, now: now + 10)?.counts["celery@one"]?.failed == 1)
        try await history.add([Fixture.event("failed", "t", at: now + 2)], now: now + 11)
        #expect(try await failures() == 1, "the worker's event came late")
        let again = [Fixture.event("started", "t", at: now + 20), Fixture.event("failed", "t", at: now + 21)]
        try await history.add(again, now: now + 22)
        #expect(try await failures() == 2)
    }

    @Test func aLateEventAddsItsRuntimeToAStoredOutcome() async throws {
        let history = try Fixture.history()
        try await history.add([Fixture.event("sent", "t")], now: now)
        let task = try #require(try await history.task("t"))
        let result = TaskRecord(id: "t", name: nil, state: "SUCCESS", timestamp: now + 2)
        _ = try await history.settle(task, as: result, now: now + 10)
        #expect(try await history.total(from: now - 60, to: now + 60).runtime == nil)
        let late = Fixture.event("succeeded", "t", at: now + 2.1, ["runtime": 2.0])
        try await history.add([late, late], now: now + 11)
        let total = try await history.total(from: now - 60, to: now + 60)
        #expect(total.succeeded == 1 && total.runtime.map { abs($0.p50 - 2) < 0.2 } == true)
    }

    @Test func aSweepReachesEveryTask() async throws {
        let history = try Fixture.history()
        try await history.add(["a", "b", "c"].map { Fixture.event("started", $0) }, now: now)
        let first = try await history.sweep("STARTED", after: nil, limit: 2)
        let second = try await history.sweep("STARTED", after: first.next, limit: 2)
        #expect((first.tasks + second.tasks).map(\.id) == ["c", "b", "a"] && second.next == nil)
        try await history.loseSight(of: "celery@one", before: now + 1, except: ["b", "c"])
        let work = try await history.runningWork(now: now + 10)["celery@one"]
        #expect(work?.tasks == 2 && work?.seconds == 20)
    }

    /// Tasks 0 to 19 were sent before a gap. The queue holds enough messages for all of them.
    @Test(arguments: [(Array(5..<15), 5), ([19] + Array(0..<10), 0), ([19], 0)])
    func aQueueThatHasMovedPastATaskNoLongerHoldsIt(delivered: [Int], unknown: Int) async throws {
        let history = try Fixture.history()
        try await history.add(
            (0..<20).map { Fixture.event("sent", "\($0)", at: now + Double($0), ["queue": "q"]) },
            now: now
        )
        try await history.add(delivered.map { Fixture.event("received", "\($0)", at: now + 60) }, now: now + 60)
        var queues = History.Queues()
        queues.sizes = ["q": 20]
        #expect(try await history.loseSight(outside: queues, at: now + 70, gapEnd: now + 50) == unknown)
    }

    @Test func purgedTasksAreUnknownButDebouncedOnesWait() async throws {
        let history = try Fixture.history()
        try await history.add(
            ["a", "b"].map { Fixture.event("sent", $0, ["queue": "q", "name": .string($0)]) },
            now: now
        )
        var queues = History.Queues()
        queues.sizes = ["q": 0]
        queues.exempt = ["b"]
        #expect(try await history.loseSight(outside: queues, at: now + 20, gapEnd: 0) == 1)
        #expect(try await history.task("a")?.isOrphaned == true)
    }

    @Test func aCopiedErrorLeadsToTheTaskThatFailed() async throws {
        let history = try Fixture.history()
        try await history.add([Fixture.event("failed", "a", ["name": "boom", "exception": "E()"])], now: now)
        var next = TaskRecord(id: "b", name: nil, state: "FAILURE", timestamp: now)
        next.failed = now
        next.exception = "E()"
        #expect(try await history.origin(ofFailure: next)?.id == "a")
        next.failed = now + 60
        #expect(try await history.origin(ofFailure: next) == nil)
        #expect(try await history.lastEnded(from: 0, to: now + 1).map(\.id) == ["a"])
    }
}
