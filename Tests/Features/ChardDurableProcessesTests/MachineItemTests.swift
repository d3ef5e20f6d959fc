import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Steps with `each`.
struct MachineItemTests {
    private let head = "input: {n: list?}"

    @Test func whenSelectsItems() throws {
        var process = try TrialProcess(
            "a: {task: a, each: '{{input.n}}', when: '{{item.active}}', at_once: 1, args: ['{{index}}']}",
            head: head + "\noutput: '{{a.result}}'",
            input: ["n": [["active": false], ["active": true], ["active": false]]]
        )
        #expect(process.waiting == ["a(1)"])
        try process.answer("a", 7)
        #expect(process.state.output == [nil, 7, nil] && process.isRebuilt)
    }

    @Test func nullIsAnEmptyList() throws {
        let process = try TrialProcess("a: {task: a, each: '{{input.n}}'}", head: head + "\noutput: '{{a.result}}'")
        #expect(process.state.status == .completed && process.state.output == [])
    }

    @Test(arguments: [true, false])
    func anOptionalStepFailsOnlyIfAllItemsDo(_ allFail: Bool) throws {
        var process = try TrialProcess("a: {task: a, each: [1, 2], optional: true}")
        try process.answer("a", error: "no")
        try process.answer("a", error: allFail ? "no" : nil)
        #expect(process.state.status == .completed && process.status(of: "a") == (allFail ? .failed : .done))
        #expect(process.state[Job("a")].error == (allFail ? "item 0: no" : "1 of 2 items failed"))
    }

    @Test func eachItemCanBeASubprocess() throws {
        var process = try TrialProcess("a: {process: part, each: [7, 8, 9], at_once: 2, input: {n: '{{item}}'}}")
        #expect(process.calls[2] == .start(call: 2, process: "part", try #require(VersionRange("*")), input: ["n": 8]))
        try process.handle(.succeeded(call: 1, 1))
        try process.handle(.failed(call: 2, "no"))
        #expect(process.others == [.cancel(call: 3)])
        try process.handle(.failed(call: 3, "cancelled"))
        #expect(process.calls.values.last == .undo(startedBy: 1, call: 4) && process.isRebuilt)
    }

    @Test(arguments: [1, 32, 33, 1025])
    func theTreeAgreesWithAPlainList(_ count: Int) {
        var random = SeededNumbers(seed: UInt64(count))
        var plain = [JobState](repeating: JobState(), count: count)
        var tree = ItemStates(plain)
        for call in 1...200 {
            let index = Int.random(in: 0..<count, using: &random)
            plain[index].status = random.one(in: 2) ? .running : .done
            plain[index].call = call
            tree[index] = plain[index]
        }
        let running = plain.indices.filter { plain[$0].status == .running }
        #expect(Array(tree) == plain && tree == ItemStates(plain) && tree.summary.running == running.count)
        #expect(tree.search { $0.running > 0 } == running)
        #expect(tree.search(limit: 3) { $0.running > 0 } == Array(running.prefix(3)))
    }
}
