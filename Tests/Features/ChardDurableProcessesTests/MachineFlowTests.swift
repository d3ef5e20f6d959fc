import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Branches, loops, `finally` and the limits of a process.
struct MachineFlowTests {
    private let payment = """
        charge: {task: charge, retries: 2, no_retry: [Declined], catch: {Declined: invoice}}
        invoice: {task: invoice, args: ["{{charge.error_type}}"]}
        remind: {task: remind, args: ["{{charge.error}}"], after: invoice}
        ship: {task: ship, after: charge}
        close: {task: close, after: [ship, remind]}
        """

    @Test func aCaughtErrorTakesItsBranch() throws {
        var process = try TrialProcess(payment)
        try process.answer("charge", error: "no money", type: "shop.Declined")
        #expect(process.waiting == ["invoice(\"Declined\")"])
        try process.answer("invoice")
        try process.answer("remind")
        try process.answer("close")
        #expect(process.state.status == .completed && process.status(of: "ship") == .skipped && process.isRebuilt)
    }

    @Test func aBaseClassCatchesAnErrorAlsoAfterTheStateWasStored() throws {
        var process = try TrialProcess(payment)
        try process.answer("charge", error: "no money", type: ErrorType(ofTask: ["shop.Expired", "shop.Declined"]))
        #expect(process.waiting == ["invoice(\"Expired\")"] && process.isRebuilt)
        let job = process.state[Job("charge")]
        #expect(JobState(json: job.json).errorType?.bases == ["shop.Declined", "builtins.Exception"])
    }

    @Test func otherErrorsAreRetriedAndASuccessSkipsTheHandler() throws {
        var process = try TrialProcess(payment)
        try process.answer("charge", error: "later", type: "NotDeclined")
        try process.wait(seconds: 1)
        try process.answer("charge")
        #expect(process.waiting == ["ship()"] && process.status(of: "remind") == .skipped)
        try process.answer("ship")
        #expect(process.waiting == ["close()"])
    }

    @Test(arguments: [true, false])
    func theFirstEventWins(_ isInTime: Bool) throws {
        var process = try TrialProcess(
            """
            reserve: {task: reserve}
            approve: {approval: boss}
            late: {wait: 2d}
            decision: {first: [approve, late]}
            pay: {task: pay, after: [approve, reserve]}
            escalate: {task: escalate, after: late}
            log: {task: log, args: ["{{decision.result}}"]}
            """
        )
        try process.answer("reserve")
        let approval = ProcessCommand.approve(step: "approve", by: "ann", comment: nil)
        if isInTime { try process.handle(approval) }
        try process.wait(seconds: 172_800)
        #expect(throws: ProcessRefusal.self) { try process.handle(approval) }
        #expect(Set(process.waiting) == (isInTime ? ["pay()", "log(\"approve\")"] : ["escalate()", "log(\"late\")"]))
        #expect(process.isRebuilt)
    }

    @Test(arguments: [true, false])
    func aStepPollsUpToItsLimit(_ becomesReady: Bool) throws {
        var process = try TrialProcess(
            """
            poll: {task: poll, args: ["{{loop.round}}"], repeat: {until: "{{result}} == 'ready'", every: 30s, max: 3}}
            use: {task: use, args: ["{{poll.result}}"]}
            """
        )
        for round in 1...2 {
            #expect(process.waiting == ["poll(\(round))"])
            try process.answer("poll", "busy")
            #expect(process.waiting.isEmpty && process.state.due == process.now + 30_000)
            try process.wait(seconds: 30)
        }
        try process.answer("poll", becomesReady ? "ready" : "busy")
        #expect(process.waiting == (becomesReady ? ["use(\"ready\")"] : []) && process.isRebuilt)
        #expect(process.state.errorType == (becomesReady ? nil : "LoopLimit"))
    }

    @Test func aRejectionSendsWorkBackAndEachRoundIsCompensated() throws {
        var process = try TrialProcess(
            """
            draft: {task: draft, args: ["{{loop.previous.comment}}"], undo: {task: delete, args: ["{{draft.result}}", "{{loop.round}}"]}}
            review: {approval: boss, after: draft, repeat: {from: draft, until: "{{result.approved}}", max: 3}}
            publish: {task: publish, args: ["{{draft.result}}"]}
            """
        )
        try process.answer("draft", "v1")
        #expect(process.waiting.isEmpty, "a step outside the loop waits for its end")
        try process.handle(.reject(step: "review", by: "ann", comment: "shorter"))
        #expect(process.waiting == ["draft(\"shorter\")"])
        try process.answer("draft", "v2")
        try process.handle(.approve(step: "review", by: "ann", comment: nil))
        #expect(process.waiting == ["publish(\"v2\")"])
        try process.answer("publish", error: "no")
        for call in ["delete(\"v2\", 2)", "delete(\"v1\", 1)"] {
            #expect(process.waiting == [call])
            try process.answer("delete")
        }
        #expect(process.state.status == .failed && process.isRebuilt)
    }

    @Test(arguments: [true, false])
    func finallyRunsLast(_ fails: Bool) throws {
        var process = try TrialProcess(
            "a: {task: a, undo: {task: undo}}\nb: {task: b, after: a}",
            head: "output: '{{a.result}}'\nfinally: {z: {task: z, args: ['{{process.status}}', '{{process.error}}']}}"
        )
        try process.answer("a", 1)
        try process.answer("b", error: fails ? "no" : nil)
        if fails { try process.answer("undo") }
        #expect(process.waiting == [fails ? "z(\"failed\", \"step b: no\")" : "z(\"completed\", null)"])
        try process.answer("z", error: "down")
        #expect(process.state.status == .stuck)
        #expect(throws: ProcessRefusal.self) { try process.handle(.cancel(by: "ann", reason: nil)) }
        try process.handle(.retry(step: nil, input: nil, by: "ann"))
        #expect(process.waiting.count == 1)
        try process.answer("z")
        #expect(process.state.status == (fails ? .failed : .completed) && process.isRebuilt)
        #expect(process.state.output == (fails ? .null : 1) && process.state.reason == (fails ? "step b: no" : nil))
    }

    @Test func theTimeoutDoesNotWaitForATaskThatNobodyTakes() throws {
        var process = try TrialProcess("a: {task: a, undo: {task: undo}}", head: "timeout: 1h")
        let call = try process.take("a")
        try process.wait(seconds: 3600)
        #expect(process.others == [.revoke(call: call)])
        try process.answer("undo")
        #expect(process.state.reason == "the process timed out after 1h" && process.state.status == .failed)
    }

    @Test func anOutputWithoutAValueFailsTheProcess() throws {
        var process = try TrialProcess("a: {task: a}", head: "output: '{{a.result.id}}'")
        var older = process
        older.definition.language = .first
        try process.answer("a", ["other": 1])
        #expect(process.state.status == .failed && process.state.errorType == "ExpressionError")
        try older.answer("a", ["other": 1])
        #expect(older.state.status == .completed && older.state.reason?.hasPrefix("cannot compute the output") == true)
    }

    @Test func recursionEndsAtTheDepthLimit() throws {
        let steps = "a: {process: p, retries: 5}"
        #expect(try TrialProcess(steps, parent: .init(process: "q", call: 1, depth: 9)).calls.count == 1)
        let parent = ProcessState.Parent(process: "q", call: 1, depth: 10)
        let deepest = try TrialProcess(steps, parent: parent)
        #expect(deepest.calls.isEmpty && deepest.state.errorType == "DepthLimit" && deepest.isRebuilt)
        var above = try TrialProcess(steps)
        try above.handle(.failed(call: 1, "too deep", type: "DepthLimit"))
        #expect(above.state.status == .failed)
    }

    @Test func aLongBackoffIsKept() throws {
        var process = try TrialProcess("a: {task: a, retries: 2, backoff: 1d}")
        try process.answer("a", error: "no")
        #expect(process.state.due == process.now + 86_400_000)
    }

    @Test func aRetryQueuesForTheQuota() throws {
        var process = try TrialProcess("a: {task: a}")
        try process.answer("a", error: "no")
        try process.change {
            $0.hasQuota = true
            try $0.handle(.retry(step: nil, input: nil, by: "ann"))
        }
        #expect(process.state.status == .queued && process.waiting.isEmpty)
        try process.handle(.admit)
        #expect(process.waiting == ["a()"] && process.isRebuilt)
    }

    @Test func aStuckProcessMovesToAFixedVersion() throws {
        let head = "on_failure: wait"
        let first = "a: {task: a, undo: {task: undo}}\n"
        var process = try TrialProcess(first + "b: {task: typo, after: a}", head: head)
        try process.answer("a", 1)
        try process.answer("typo", error: "NotRegistered")
        let lossy = try TrialProcess.definition("a: {task: a}\nb: {task: b}", head: head, version: "1.0.1")
        #expect(throws: ProcessRefusal.self) { try process.handle(.migrate(lossy, by: "ann")) }
        let fixed = try TrialProcess.definition(
            first + "c: {task: c, args: ['{{a.result}}', '{{input.n}}']}",
            head: head + "\ninput: {n: {type: int, default: 4}}",
            version: "1.0.2"
        )
        try process.handle(.migrate(fixed, by: "ann"))
        try process.handle(.retry(step: nil, input: nil, by: "ann"))
        #expect(process.waiting == ["c(1, 4)"] && process.state.steps["b"] == nil && process.isRebuilt)
    }

    @Test(arguments: [
        ("a: {task: a, catch: {X: b}}", "catch: b is not a step"),
        ("a: {task: a, catch: {X: h}}\nb: {task: b, catch: {X: h}}\nh: {task: h}", "handles the errors of a and b"),
        ("a: {task: a}\nb: {wait: 1s}\nc: {first: [a, b]}", "a must be an approval, a timer or a signal"),
        ("a: {wait: 1s}\nb: {wait: 1s, after: a}\nc: {first: [a, b]}", "b comes after a"),
        ("a: {task: a}\nb: {task: b, repeat: {from: a, until: 'true', max: 2}}", "b does not come after a"),
        ("a: {task: a, args: ['{{loop.round}}']}", "only in the steps of a loop"),
        ("a: {task: a, args: ['{{process.status}}']}", "only in finally"),
        ("a: {task: a, each: '{{item}}'}", "{{item}} is available only"),
    ])
    func stepsThatDoNotFitAreRejected(_ steps: String, _ problem: String) {
        let error = #expect(throws: DefinitionProblems.self) { try TrialProcess.definition(steps) }
        #expect(error?.description.contains(problem) == true, "\(error?.description ?? "")")
    }
}
