import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// An operator's retry must neither bypass an approval nor repeat an effect.
struct MachineRetryTests {
    private let waits = "on_failure: wait\ninput: {n: any}"

    private func retry(_ value: CeleryValue? = nil) -> ProcessCommand {
        .retry(step: nil, input: value.map { ["n": $0] }, by: "ann")
    }

    @Test func aStepThatWaitsForItsRetryAlsoWaitsForANewApproval() throws {
        var process = try TrialProcess(
            """
            ok: {approval: boss, when: "{{input.n}} > 1000"}
            pay: {task: pay, args: ["{{input.n}}"], after: ok, retries: 1}
            other: {task: other}
            """,
            head: waits,
            input: ["n": 5]
        )
        try process.answer("pay", error: "no")
        try process.answer("other", error: "no")
        try process.handle(retry(50_000))
        try process.wait(seconds: 60)
        #expect(process.waiting == ["other()"] && process.state.due == nil)
        try process.handle(.approve(step: "ok", by: "eve", comment: nil))
        #expect(process.waiting == ["other()", "pay(50000)"])
    }

    @Test func anApprovalIsRequestedAgainAfterAStepThatWasCompensated() throws {
        var process = try TrialProcess(
            "quote: {task: quote, undo: {task: drop}}\nok: {approval: boss, after: quote}\npay: {task: pay, after: ok}"
        )
        try process.answer("quote")
        try process.handle(.approve(step: "ok", by: "eve", comment: nil))
        try process.answer("pay", error: "no")
        try process.answer("drop")
        try process.handle(retry())
        try process.answer("quote")
        #expect(process.waiting.isEmpty && process.status(of: "ok") == .running)
    }

    @Test func theInputOfAFinishedSubprocessCannotBeCorrected() throws {
        var process = try TrialProcess(
            "check: {process: check, input: {n: '{{input.n}}'}}\npay: {task: pay, after: check}",
            head: waits,
            input: ["n": 5]
        )
        try process.handle(.succeeded(call: 1, .null))
        try process.answer("pay", error: "no")
        #expect(throws: ProcessRefusal.self) { try process.handle(retry(50_000)) }
    }

    @Test(arguments: ["wait", "undo"])
    func itemsThatHaveRunAreNotRepeated(_ policy: String) throws {
        var process = try TrialProcess(
            "pay: {task: pay, each: '{{input.n}}', args: ['{{item}}']}",
            head: "on_failure: \(policy)\ninput: {n: list}\noutput: '{{pay.result}}'",
            input: ["n": ["a", "bad", "c"]]
        )
        try process.answer("pay", 1)
        try process.answer("pay", error: "no")
        let running = try process.take("pay")
        if policy == "undo" {
            try process.handle(.succeeded(call: running, 3))
        } else {
            #expect(throws: ProcessRefusal.self) { try process.handle(retry(["b", "c"])) }
        }
        try process.handle(retry(["c", "a", "b"]))
        #expect(process.waiting == ["pay(\"b\")"])
        try process.handle(.succeeded(call: running, 3))
        try process.answer("pay", 2)
        #expect(process.state.output == [3, 1, 2] && process.isRebuilt)
    }

    @Test func theIdempotencyKeyChangesOnlyAfterACompensation() throws {
        let key = "args: ['{{process.idempotency_key}}']"
        var process = try TrialProcess(
            "a: {task: charge, \(key), retries: 1, undo: {task: refund, \(key)}}\nb: {task: ship, after: a}"
        )
        try process.answer("charge", error: "no")
        try process.wait(seconds: 1)
        #expect(process.waiting == ["charge(\"p-1:a:1\")"])
        try process.answer("charge")
        try process.answer("ship", error: "no")
        #expect(process.waiting == ["refund(\"p-1:a:1\")"])
        try process.answer("refund")
        try process.handle(retry())
        #expect(process.waiting == ["charge(\"p-1:a:5\")"] && process.isRebuilt)
    }

    @Test func aLateResultFreesACompensationThatNeedsOne() throws {
        var process = try TrialProcess("a: {task: charge, within: 2s, undo: {task: refund, args: ['{{result + 1}}']}}")
        let call = try process.take("charge")
        try process.wait(seconds: 2)
        #expect(process.waiting.isEmpty)
        try process.handle(.succeeded(call: call, 1))
        try process.answer("refund")
        #expect(process.state.status == .failed && process.isRebuilt)
    }

    @Test func requestsThatCannotCountAreRejected() throws {
        var process = try TrialProcess("paid: {wait: {signal: paid}}\nok: {approval: {role: boss, within: 6s}}")
        try process.handle(.signal("paid", 1, id: "one"))
        #expect(throws: ProcessRefusal.self) { try process.handle(.signal("paid", 1, id: "two")) }
        process.now += 6000
        #expect(throws: ProcessRefusal.self) { try process.handle(.approve(step: "ok", by: "eve", comment: nil)) }
        #expect(throws: TemplateError.self) {
            try TrialProcess("a: {task: a}", head: "input: {n: number}", input: ["n": .decimal("NaN")])
        }
    }

    @Test func aCancelledSubprocessIsNotRetried() throws {
        let parent = ProcessState.Parent(process: "q", call: 1)
        var child = try TrialProcess("a: {wait: 1h}", parent: parent)
        try child.handle(.cancel(by: "ann", reason: nil))
        #expect(child.others == [.reportFailure(parent, "p 1.0.0 cancelled: cancelled by ann", type: "Cancelled")])
        var process = try TrialProcess("a: {process: p, retries: 3}")
        try process.handle(.failed(call: 1, "cancelled", type: "Cancelled"))
        #expect(process.state.status == .failed)
    }

    @Test func aReusedIDDoesNotRepeatTheCallsOfADeletedProcess() throws {
        let definition = try TrialProcess.definition("a: {task: a}")
        let calls = [1000, 1001].map { time in
            var machine = ProcessMachine(definition, ProcessState(), id: "order-7", now: time)
            machine.start([:], hasOwnID: true)
            return machine.state[Job("a")].call
        }
        #expect(calls == [1_000_001, 1_001_001])
    }
}
