import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// A decision applies only to the input that it was made for.
struct DecisionTests {
    private let steps = """
        approve: {approval: boss, when: "{{input.n}} > 1000"}
        charge: {task: charge, args: ["{{input.n}}"], after: approve}
        ship: {task: ship, args: ["{{input.n}}"], after: charge}
        """

    /// A process that is stuck because its step `ship` has failed.
    private func stuck(_ amount: Int) throws -> TrialProcess {
        var process = try TrialProcess(steps, head: "on_failure: wait\ninput: {n: int}", input: ["n": .int(amount)])
        if amount > 1000 { try process.handle(.approve(step: "approve", by: "eve", comment: nil)) }
        try process.answer("charge")
        try process.answer("ship", error: "no")
        #expect(process.state.status == .stuck)
        return process
    }

    @Test(arguments: [5, 2000])
    func othersAreAskedForWhenTheInputIsCorrected(_ amount: Int) throws {
        var process = try stuck(amount)
        try process.handle(.retry(step: nil, input: ["n": 9000], by: "ann"))
        #expect(process.waiting.isEmpty && process.state.steps["approve"]?.job.status == .running)
        var refused = process
        try process.handle(.approve(step: "approve", by: "eve", comment: nil))
        #expect(process.waiting == ["ship(9000)"])
        try process.answer("ship")
        #expect(process.state.status == .completed && process.isRebuilt)
        try refused.handle(.reject(step: "approve", by: "eve", comment: nil))
        #expect(refused.waiting.isEmpty && refused.state.status == .stuck)
    }

    @Test func theyStayWhereItIsTheSameOrNeedsNone() throws {
        var same = try stuck(2000)
        var small = try stuck(2000)
        try same.handle(.retry(step: nil, input: ["n": 2000], by: "ann"))
        #expect(same.waiting == ["ship(2000)"])
        try small.handle(.retry(step: nil, input: ["n": 7], by: "ann"))
        #expect(small.waiting == ["ship(7)"] && small.isRebuilt)
    }

    @Test func aFailedProcessAsksAgain() throws {
        var process = try TrialProcess(steps, head: "input: {n: int}", input: ["n": 2000])
        try process.handle(.approve(step: "approve", by: "eve", comment: nil))
        try process.answer("charge", error: "no")
        #expect(process.state.status == .failed)
        try process.handle(.retry(step: nil, input: ["n": 9000], by: "ann"))
        #expect(process.waiting.isEmpty)
        try process.handle(.approve(step: "approve", by: "eve", comment: nil))
        #expect(process.waiting == ["charge(9000)"])
    }
}
