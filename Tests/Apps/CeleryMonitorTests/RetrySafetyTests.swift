import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardTestHistory
import Testing

@testable import CeleryMonitor
@testable import ChardDeadLetters
@testable import ChardMonitorModel

/// What keeps a retry from running a task twice.
@Suite struct RetrySafetyTests {
    @Test func aDoubleClickRunsOnce() async throws {
        actor Counter {
            private var runs = 0

            func run() -> String {
                runs += 1
                return "Run \(runs)."
            }
        }
        let recent = RecentRequests()
        let counter = Counter()
        @Sendable func click(_ key: String) async throws -> String {
            try await recent.once([key]) { await counter.run() }
        }
        let one = Task { try await click("a") }
        let two = Task { try await click("a") }
        #expect(try await [one.value, two.value].sorted() == ["Run 1.", "Run 1. The repeated request was ignored."])
        #expect(try await click("b") == "Run 2.")
        await #expect(throws: PageError.self) { try await recent.once(["c"]) { throw PageError.badRequest("no") } }
        #expect(try await click("c") == "Run 3.")
    }

    @Test func onlyOneOfTwoOperatorsGetsTheClaim() async throws {
        let history = try Fixture.history()
        try await history.add(Fixture.run("x", "n", at: Fixture.now), now: Fixture.now)
        let first = Repetition(newID: "a", who: "ann", time: 1)
        let second = Repetition(newID: "b", who: "bo", time: 1)
        #expect(try await history.claim(first, of: "x", after: []))
        #expect(try await !history.claim(second, of: "x", after: []))
        #expect(try await history.claim(second, of: "x", after: [first]))
        try await history.amend(second, of: "x", newID: nil)
        #expect(try await history.repetitions(of: ["x"]) == ["x": [first]])
    }

    @Test func aStepIsNeverCopiedWithoutItsDatabase() async {
        let process = TaskID.make()
        var task = TaskRecord(id: TaskID.named("\(process).3"), timestamp: 1)
        task.rootID = process
        var unset = StepRetries(nil)
        var down = StepRetries(nil) { _ in throw MonitorError("down") }
        for standing in [await unset.standing(of: task), await down.standing(of: task)] {
            if case .refused? = standing {} else { Issue.record("\(String(describing: standing))") }
        }
        task.id = TaskID.named("a task of a chain")
        #expect(await unset.standing(of: task) == nil)
    }
}
