import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

struct ProcessMachineTests {
    @Test func stepsFollowEachOther() throws {
        var process = try TrialProcess(
            """
            a: {task: a, args: ["{{input.n}}"]}
            b: {task: b, after: a}
            c: {task: c, args: ["{{a.result.id}}"]}
            d: {task: d, kwargs: {both: "{{b.result}}-{{c.result}}"}}
            """,
            input: ["n": 5]
        )
        #expect(process.waiting == ["a(5)"])
        try process.answer("a", ["id": 3])
        #expect(process.waiting == ["b()", "c(3)"])
        try process.answer("c", "x")
        try process.answer("b", "y")
        guard case .task(let order) = process.calls.values.first else {
            return #expect(Bool(false), "\(process.waiting)")
        }
        #expect(order.kwargs == ["both": "y-x"])
        try process.answer("d")
        #expect(process.state.status == .completed && process.isRebuilt)
    }

    @Test func aStepWhoseConditionIsFalseIsPassedOver() throws {
        var process = try TrialProcess(
            """
            a: {task: a}
            b: {approval: boss, when: "{{input.n}} > 1000", after: a}
            c: {task: c, after: b, args: ["{{b.result.by}}"]}
            """,
            input: ["n": 5]
        )
        try process.answer("a")
        #expect(process.waiting == ["c(null)"])
        #expect(process.state.steps["b"]?.job.status == .skipped)
    }

    @Test func reportsOfFormerCallsChangeNothing() throws {
        var process = try TrialProcess("a: {task: a, retries: 1}\nb: {task: b, after: a}")
        let first = try #require(process.calls.keys.first)
        try process.answer("a", error: "no")
        process.now += 1000
        try process.handle(.fireTimers)
        let before = process.state
        try process.handle(.failed(call: first, "no"))
        #expect(process.state == before && process.waiting == ["a()"])
        try process.answer("a", 2)
        try process.handle(.succeeded(call: first + 1, 3))
        #expect(process.state.steps["a"]?.job.result == 2 && process.waiting == ["b()"])
    }

    @Test func whatWasDoneIsUndoneInReverse() throws {
        var process = try TrialProcess(
            """
            a: {task: a, undo: {task: undo-a}}
            b: {task: b, undo: {task: undo-b, args: ["{{a.result}}", "{{b.result}}"]}, after: a}
            c: {task: c, undo: {task: undo-c}, after: b}
            """
        )
        try process.answer("a", 1)
        try process.answer("b", 2)
        try process.answer("c", error: "ValueError: no money")
        #expect(process.waiting == ["undo-b(1, 2)"])
        try process.answer("undo-b", error: "later")
        #expect(process.waiting.isEmpty)
        process.now = try #require(process.state.due)
        try process.handle(.fireTimers)
        try process.answer("undo-b")
        try process.answer("undo-a")
        #expect(
            process.state.status == .failed && process.state.reason == "step c: ValueError: no money"
                && process.isRebuilt
        )
    }

    @Test func anUndoingThatFailsAgainAndAgainAlertsAndGoesOn() throws {
        var process = try TrialProcess("a: {task: a, undo: {task: undo}}\nb: {task: b, after: a}")
        try process.answer("a", 1)
        try process.answer("b", error: "no")
        for _ in 0..<ProcessMachine.maxUndoFailures {
            process.now = max(process.now, process.state.due ?? 0)
            try process.handle(.fireTimers)
            try process.answer("undo", error: "down")
        }
        #expect(process.state.status == .stuck && process.others == [.alert("cannot compensate a: down")])
        try process.handle(.retry(step: nil, input: nil, by: "ann"))
        try process.answer("undo")
        #expect(process.state.status == .failed && process.state.reason == "step b: no" && process.isRebuilt)
    }

    @Test func aListIsDoneSoManyAtOnce() throws {
        var process = try TrialProcess(
            """
            a: {task: a}
            each: {task: one, each: "{{a.result}}", at_once: 2, args: ["{{item}}", "{{index}}"], undo: {task: undo, args: ["{{item}}"]}}
            end: {task: end, args: ["{{each.result}}"]}
            """
        )
        try process.answer("a", ["x", "y", "z"])
        #expect(process.waiting == ["one(\"x\", 0)", "one(\"y\", 1)"])
        try process.answer("one", 10)
        #expect(process.waiting == ["one(\"y\", 1)", "one(\"z\", 2)"])
        try process.answer("one", 11)
        try process.answer("one", 12)
        #expect(process.waiting == ["end([10, 11, 12])"])
        try process.answer("end", error: "no")
        for item in ["z", "y", "x"] {
            #expect(process.waiting == ["undo(\"\(item)\")"])
            try process.answer("undo")
        }
        #expect(process.state.status == .failed && process.isRebuilt)
    }

    @Test func somebodyDecides() throws {
        let steps =
            "a: {task: a, undo: {task: undo}}\nb: {approval: {role: boss, within: 1h}, after: a}\nc: {task: c, args: ['{{b.result.by}}']}"
        var process = try TrialProcess(steps)
        #expect(throws: ProcessRefusal.self) { try process.handle(.approve(step: "b", by: "ann", comment: nil)) }
        try process.answer("a")
        var other = process
        var third = process
        try process.handle(.approve(step: "b", by: "ann", comment: nil))
        #expect(process.waiting == ["c(\"ann\")"])
        try other.handle(.reject(step: "b", by: "bob", comment: "too dear"))
        #expect(other.waiting == ["undo(null)"] && other.state.reason == "step b: rejected by bob: too dear")
        third.now += 3_600_000
        try third.handle(.fireTimers)
        #expect(third.state.reason == "step b: no decision within 1h")
    }

    @Test func waitsForTimesAndSignals() throws {
        var process = try TrialProcess(
            "a: {wait: 2h}\nb: {wait: {signal: paid}, after: a}\nc: {task: c, args: ['{{b.result}}']}"
        )
        try process.handle(.signal("paid", 7))
        #expect(process.state.due == process.now + 7_200_000)
        process.now += 7_200_000
        try process.handle(.fireTimers)
        #expect(process.waiting == ["c(7)"] && process.isRebuilt, "a signal that came too early is not lost")
    }

    @Test func anotherProcessIsAStepAndIsUndoneAsOne() throws {
        var process = try TrialProcess(
            "a: {process: ship, version: ^1, input: {n: 1}}\nb: {task: b, args: ['{{a.result}}']}"
        )
        #expect(process.calls[1] == .start(call: 1, process: "ship", try #require(VersionRange("^1")), input: ["n": 1]))
        var child = try TrialProcess(
            "x: {task: x, undo: {task: undo-x}}",
            head: "output: '{{x.result}}'",
            parent: .init(process: "p-1", call: 1)
        )
        try child.answer("x", 9)
        #expect(child.others == [.report(.init(process: "p-1", call: 1), 9)])
        try process.handle(.succeeded(call: 1, 9))
        try process.answer("b", error: "no")
        #expect(process.calls.values.last == .undo(startedBy: 1, call: 3))
        try child.handle(.undo(call: 3))
        try child.answer("undo-x")
        #expect(
            child.state.status == .undone && child.others.last == .report(.init(process: "p-1", call: 3), .null)
                && child.isRebuilt
        )
        try process.handle(.succeeded(call: 3, .null))
        #expect(process.state.status == .failed)
    }

    @Test func operatorsMendWhatWaits() throws {
        let steps = "a: {task: a}\nb: {task: b, after: a}\nc: {task: c, args: ['{{b.result}}', '{{input.n}}']}"
        var process = try TrialProcess(steps, head: "on_failure: wait\ninput: {n: int?}")
        try process.answer("a")
        try process.answer("b", error: "no")
        #expect(process.state.status == .stuck && process.others == [.alert("step b: no")] && process.state.due == nil)
        var skipped = process
        var resolved = process
        var cancelled = process
        try process.handle(.retry(step: nil, input: ["n": 4], by: "ann"))
        try process.answer("b", 1)
        #expect(process.waiting == ["c(1, 4)"])
        try skipped.handle(.skip(step: "b", by: "ann"))
        #expect(skipped.waiting == ["c(null, null)"])
        try resolved.handle(.resolve(step: "b", 8, by: "ann"))
        #expect(resolved.waiting == ["c(8, null)"] && resolved.isRebuilt)
        try cancelled.handle(.cancel(by: "ann", reason: nil))
        #expect(cancelled.state.status == .cancelled)
        #expect(throws: ProcessRefusal.self) { try cancelled.handle(.skip(step: "c", by: "ann")) }
    }

    @Test func aFailedProcessBeginsAgainWhereItMust() throws {
        var process = try TrialProcess(
            "a: {task: a}\nb: {task: b, after: a, undo: {task: undo}}\nc: {task: c, after: b, args: ['{{input.n}}']}",
            input: ["n": 1]
        )
        try process.answer("a")
        try process.answer("b")
        try process.answer("c", error: "no")
        try process.answer("undo")
        #expect(process.state.status == .failed)
        #expect(throws: ProcessRefusal.self) { try process.handle(.retry(step: nil, input: ["m": 2], by: "ann")) }
        try process.handle(.retry(step: nil, input: ["n": 2], by: "ann"))
        #expect(process.waiting == ["b()"], "what is still done is not done again")
        try process.answer("b")
        #expect(process.waiting == ["c(2)"])
        try process.answer("c")
        #expect(process.state.status == .completed && process.isRebuilt)
    }
}
