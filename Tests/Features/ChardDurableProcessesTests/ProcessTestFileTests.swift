import Testing

@testable import ChardDurableProcesses

@Suite struct ProcessTestFileTests {
    private static let definition = """
        process: p
        version: 1.0.0
        input: {n: int?}
        steps:
          charge: {task: shop.charge}
          ask: {approval: boss}
          paid: {wait: {signal: paid}}
        """

    private func problems(_ text: String) -> [String] {
        let error = #expect(throws: DefinitionProblems.self) { try runProcessTests(text, on: Self.definition) }
        return error?.problems.map(\.description) ?? []
    }

    @Test(arguments: [
        ("expct: {}", "expct"),
        ("input: {n: text}", "int"),
        ("now: tomorrow", "must be a time"),
        ("stubs: {chrage: {}}", "chrage matches no step, task or subprocess; use one of charge, shop.charge"),
        ("stubs: {charge.undo: {}}", "has no undo"),
        (#"stubs: {"charge[0]": {}}"#, "has no each"),
        ("stubs: {ask: {}}", "as events"),
        ("stubs: {other/charge: {}}", "matches no step"),
        ("stubs: {charge: 7}", "must be a map such as {result: 7}"),
        ("stubs: {charge: []}", "at least one reply"),
        ("stubs: {charge: {receipt: 7}}", "receipt"),
        ("stubs: {charge: {result: 7, error: x}}", "use only one"),
        ("stubs: {charge: {type: X}}", "requires error"),
        ("stubs: {charge: {takes: long}}", "must be a duration"),
        ("events: [{at: 1h}]", "needs one of the keys"),
        ("events: [{signal: payed}]", "payed matches nothing; use one of paid"),
        ("events: [{approve: charge}]", "use one of ask"),
        ("events: [{approve: ask, value: 1}]", "value"),
        ("events: [{signal: paid, in: other}]", "names no subprocess"),
        ("events: [{at: 2h, signal: paid}, {at: 1h, approve: ask}]", "earlier than the previous event"),
        ("expect: {status: done}", "must be one of"),
        ("expect: {steps: {chrage: done}}", "is not a step"),
        ("expect: {steps: {charge: completed}}", "must be one of"),
        ("expect: {calls: [charge]}", "matches no task or subprocess"),
        ("expect: {calls: [{task: shop.charge, input: {}}]}", "input"),
    ])
    func aMistakeIsRejectedWithItsLine(line: String, text: String) {
        let found = problems("process: p\ncases:\n  one:\n    \(line)")
        #expect(found.count == 1 && found[0].hasPrefix("t.yaml:4: ") && found[0].contains(text), "\(found)")
    }

    @Test(arguments: [
        ("", "empty"), ("process: p", "needs the key cases"), ("process: p\ncases: {}", "at least one case"),
        ("process: q\ncases: {a: {}}", "not defined in this folder"),
        ("process: p\nversion: ^2\ncases: {a: {}}", "use one of 1.0.0"),
    ])
    func aFileThatTestsNothingIsRejected(text: String, problem: String) {
        #expect(problems(text).first?.contains(problem) == true)
    }

    @Test func aFailureHasTheLineOfItsExpectation() throws {
        let text = "process: p\ncases:\n  one:\n    expect:\n      status: running\n      steps:\n        ask: done"
        let failures = try runProcessTests(text, on: Self.definition)[0].failures.map(\.description)
        #expect(failures == ["t.yaml:7: expected step ask to be done, got running"])
    }
}
