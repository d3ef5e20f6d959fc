import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Steps whose outcome is unknown, and reports that come late.
struct MachineDoubtTests {
    @Test func aSuccessAfterTheCompensationIsCompensatedToo() throws {
        var process = try TrialProcess("a: {task: charge, queue: shop, within: 4s, undo: {task: refund}}")
        let call = try process.take("charge")
        try process.wait(seconds: 4)
        #expect(process.others == [.revoke(call: call)] && process.waiting == ["refund(null)"])
        guard case .task(let order) = process.calls.values.first else { return }
        #expect(order.queue == "shop")
        try process.answer("refund")
        #expect(process.state.status == .failed && process.state.errorType == "Timeout")

        try process.handle(.succeeded(call: call, "receipt"))
        try process.handle(.succeeded(call: call, "receipt"))
        #expect(process.state.status == .undoing && process.waiting == ["refund(\"receipt\")"])
        try process.answer("refund")
        #expect(process.state.status == .failed && process.state.reason == "step a: timed out after 4s")
        #expect(process.events.count { $0.event.kind == .finished } == 1 && process.isRebuilt)
    }

    @Test(arguments: [true, false])
    func onlyAFailureInDoubtIsCompensated(_ inDoubt: Bool) throws {
        var process = try TrialProcess("a: {task: charge, undo: {task: refund}}")
        try process.handle(.failed(call: try process.take("charge"), "lost", inDoubt: inDoubt))
        #expect(process.waiting == (inDoubt ? ["refund(null)"] : []))
    }

    @Test func aLateSuccessSparesTheRetry() throws {
        var process = try TrialProcess("a: {task: charge, within: 4s, retries: 1, backoff: 1m, undo: {task: refund}}")
        let call = try process.take("charge")
        try process.wait(seconds: 4)
        try process.handle(.succeeded(call: call, "receipt"))
        #expect(process.state.status == .completed && process.state[Job("a")].result == "receipt" && process.isRebuilt)
    }

    private func chargedTwice(_ options: String, language: ProcessDefinition.Language = .second) throws -> TrialProcess
    {
        var process = try TrialProcess("a: {task: charge, within: 4s, retries: 1, \(options)}", head: "output: 7")
        process.definition.language = language
        let first = try process.take("charge")
        try process.wait(seconds: 4)
        try process.wait(seconds: 1)
        try process.answer("charge", "second")
        try process.handle(.succeeded(call: first, "first"))
        return process
    }

    @Test func ofTwoSuccessesTheExtraOneIsCompensated() throws {
        var process = try chargedTwice("undo: {task: refund}")
        #expect(process.waiting == ["refund(\"first\")"])
        try process.answer("refund")
        #expect(process.state.status == .completed && process.state.output == 7 && process.isRebuilt)
    }

    @Test func anOperatorDecidesIfTheUndoCannotTellThemApart() throws {
        var process = try chargedTwice("undo: {task: refund, args: [7]}")
        #expect(process.state.status == .stuck && process.waiting.isEmpty)
        #expect(throws: ProcessRefusal.self) { try process.handle(.retry(step: nil, input: nil, by: "ann")) }
        var kept = process
        try kept.handle(.skip(step: "a", by: "ann"))
        #expect(kept.state.status == .completed && kept.waiting.isEmpty && kept.state.reason == nil)
        try process.handle(.compensate(step: "a", by: "ann"))
        try process.answer("refund")
        #expect(process.state.status == .completed && process.state.output == 7 && process.isRebuilt)

        let idempotent = try chargedTwice("idempotent: true, undo: {task: refund, args: [7]}")
        #expect(idempotent.state.status == .completed && idempotent.waiting.isEmpty)
        let older = try chargedTwice("undo: {task: refund, args: [7]}", language: .first)
        #expect(older.state.status == .completed && older.waiting.isEmpty)
        #expect(older.others.last == .alert("step a succeeded twice. Check whether it took effect twice"))
    }

    @Test func anOptionalStepInDoubtIsCompensatedBeforeTheProcessCompletes() throws {
        var process = try TrialProcess("a: {task: charge, within: 4s, optional: true, undo: {task: refund}}")
        _ = try process.take("charge")
        try process.wait(seconds: 4)
        #expect(process.state.status == .running)
        try process.answer("refund")
        #expect(process.state.status == .completed && process.isRebuilt)
    }

    @Test func aCompensationThatOutlivesItsTimeoutCounts() throws {
        var process = try TrialProcess("a: {task: charge, within: 4s, undo: {task: refund}}")
        try process.handle(.failed(call: try process.take("charge"), "lost", inDoubt: true))
        let slow = try process.take("refund")
        try process.wait(seconds: 4)
        try process.wait(seconds: 1)
        let second = try process.take("refund")
        try process.handle(.succeeded(call: slow, .null))
        #expect(process.state.status == .failed && process.others == [.revoke(call: second)] && process.isRebuilt)
    }

    @Test func aCompensationGetsTheInputOfItsStep() throws {
        var process = try TrialProcess(
            """
            reserve: {task: reserve, args: ["{{input.n}}"], undo: {task: release, args: ["{{input.n}}"]}}
            check: {task: check, when: "{{input.n}} > 1000", after: reserve}
            charge: {task: charge, args: ["{{input.n}}"], after: check, within: 1s, undo: {task: refund, args: ["{{input.n}}"]}}
            """,
            head: "on_failure: wait\ninput: {n: int}",
            input: ["n": 5]
        )
        try process.answer("reserve")
        _ = try process.take("charge")
        try process.wait(seconds: 1)
        try process.handle(.retry(step: nil, input: ["n": 5000], by: "ann"))
        #expect(process.waiting == ["check()"])
        try process.answer("check")
        #expect(process.waiting == ["refund(5)"], "the attempt in doubt had other input")
        try process.answer("refund")
        #expect(process.waiting == ["charge(5000)"])
        try process.answer("charge", error: "no")
        try process.handle(.cancel(by: "ann", reason: nil))
        #expect(process.waiting == ["release(5)"] && process.isRebuilt)
    }

    @Test func aKeyThatItsStepLackedStaysMissingForTheCompensation() throws {
        var process = try TrialProcess(
            "a: {task: a, undo: {task: undo, args: ['{{input.n.k | default(1)}}']}}\nb: {task: b, after: a}",
            head: "on_failure: wait\ninput: {n: map}",
            input: ["n": [:]]
        )
        try process.answer("a")
        try process.answer("b", error: "no")
        try process.handle(.retry(step: nil, input: ["n": ["k": 2]], by: "ann"))
        try process.answer("b", error: "no")
        try process.handle(.cancel(by: "ann", reason: nil))
        #expect(process.waiting == ["undo(1)"] && process.isRebuilt)
    }

    @Test func aSubprocessGetsItsOwnUndoAndIsThenCompensated() throws {
        var process = try TrialProcess("a: {process: ship, undo: {task: recall}}\nb: {task: b, after: a}")
        process.calls = [:]
        try process.handle(.succeeded(call: 1, 9))
        try process.answer("b", error: "no")
        #expect(process.waiting == ["recall(9)"])
        try process.answer("recall")
        #expect(process.calls == [4: .undo(startedBy: 1, call: 4)])
        try process.handle(.succeeded(call: 4, .null))
        #expect(process.state.status == .failed && process.isRebuilt)
    }

    @Test func requestsBeforeTheFirstStepCount() throws {
        let steps = "a: {wait: {signal: paid}}\nb: {wait: {signal: paid}, after: a}\nc: {task: c}"
        let paid = ProcessCommand.signal("paid", 1, id: "one")
        var process = try TrialProcess(steps, isQueued: true)
        var cancelled = process
        for command in [paid, paid, .admit, paid] { try process.handle(command) }
        #expect(process.status(of: "a") == .done && process.status(of: "b") == .running && process.isRebuilt)
        #expect(throws: ProcessRefusal("p 1.0.0 p-1: no step waits for the signal payed. Its signals are: paid")) {
            try process.handle(.signal("payed", 1))
        }
        try cancelled.handle(.cancel(by: "ann", reason: nil))
        #expect(cancelled.state.status == .cancelled && cancelled.waiting.isEmpty)
    }
}
