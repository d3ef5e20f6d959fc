import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

struct DefinitionFileTests {
    static let order = """
        process: order
        version: 2.1.0
        input: {order_id: int, amount: number, note: string?, limit: {type: int, default: 5}}
        steps:
          reserve:  {task: shop.reserve_stock, args: ["{{input.order_id}}"], undo: {task: shop.release_stock, args: ["{{reserve.result}}"]}}
          approve:  {approval: {role: manager, within: 2d}, when: "{{input.amount}} > 1000", after: reserve}
          charge:   {task: shop.charge_card, args: ["{{input.order_id}}"], after: approve, undo: {task: shop.refund}}
          ship:     {process: shipping, version: ^1, after: charge}
          tell:     {task: mail.send_receipt, after: ship, optional: true}
        output: {receipt: "{{charge.result}}"}
        """

    @Test func readsWhatPeopleWrite() throws {
        let definition = try DefinitionFile.read(Self.order, file: "order.yaml")
        #expect(definition.title == "order 2.1.0")
        #expect(definition.steps.map(\.kind) == ["task", "approval", "task", "process", "task"])
        #expect(definition["approve"]?.within == 2 * 86_400_000)
        #expect(definition["approve"]?.work == .approval(role: "manager"))
        #expect(
            try definition.checked(["order_id": 7, "amount": 9.5]) == [
                "order_id": 7, "amount": 9.5, "note": nil, "limit": 5,
            ]
        )
        #expect(definition.following(["charge"]) == ["charge", "ship", "tell"])
    }

    @Test(
        arguments: [
            (["amount": 1], "order 2.1.0 needs the input order_id, of type int"),
            (["order_id": "7", "amount": 1], "the input order_id of order 2.1.0 must be of type int, not str"),
            (
                ["order_id": 7, "amount": 1, "nope": 1],
                "order 2.1.0 has no input nope; it takes order_id, amount, note, limit"
            ),
        ] as [(CeleryValue, String)]
    )
    func refusesInput(_ input: CeleryValue, _ reason: String) throws {
        let definition = try DefinitionFile.read(Self.order, file: "order.yaml")
        let error = #expect(throws: TemplateError.self) { try definition.checked(input.mapValue ?? [:]) }
        #expect(error?.description == reason)
    }

    /// Each line of steps, and what is said about it.
    @Test(arguments: [
        ("a: {task: t, after: b}", "step a comes after b, which is no step; there are a"),
        ("a: {task: t, after: a}", "step a waits for itself: a after a"),
        (
            "a: {task: t, args: ['{{b.result}}']}\n  b: {task: t, after: c}\n  c: {task: t, after: a}",
            "step a waits for itself: a after b after c after a"
        ),
        ("a: {task: t, args: ['{{input.x}}']}", "step a {{input.x}}: there is no input x; n"),
        ("a: {task: t, args: ['{{b.result}}']}", "step a {{b.result}}: b is no step; there are a, and input"),
        (
            "a: {task: t}\n  b: {task: t, args: ['{{a}}']}",
            "step b {{a}}: of a step there are result, error, status, as in {{a.result}}"
        ),
        ("a: {task: t, args: ['{{item}}']}", "step a {{item}} is known only in a step with each"),
        (
            "a: {task: t, undo: {task: u, args: ['{{b.result}}']}}\n  b: {task: t}",
            "step a undo: {{b.result}} may not have ended by then; only the step itself and those before it have"
        ),
        ("a: {taks: t}", "step a does nothing: give it one of task, approval, wait, process"),
        ("a: {task: t, approval: boss}", "step a can have only one of task, approval, wait, process"),
        (
            "a: {task: t, agrs: []}",
            "step a has an unknown key agrs; there are task, args, kwargs, queue, priority, retries, backoff, each, at_once, after, when, optional, undo, within"
        ),
        ("a: {task: t, args: [{{input.n}}]}", "step a.args: \(DefinitionSection.bracesHint)"),
        ("a: {task: t, args: 5}", "step a.args must be a list, as in [\"{{input.order_id}}\"]"),
        (
            "a: {task: t, when: 'n > 1'}",
            "step a.when can't be read: n means nothing in a condition; texts need quotes, and what is to be looked up {{…}}"
        ),
        ("a: {task: t, retries: many}", "step a.retries must be a whole number from 0 to 1000"),
        ("a: {wait: soon}", "step a.wait must be a time such as 30s, 5m, 2h or 2d, not soon"),
        ("a: {wait: 1s, undo: {task: t}}", "step a.undo has nothing to undo: it does nothing"),
        (
            "a: {process: p, version: new}",
            "step a.version must be a version or a range such as ^1, ~1.2 or >=1.2 <3, not new"
        ),
        ("input: {task: t}", "a step can't be called input, which means something in templates"),
        ("a b: {task: t}", "a step's name must be letters, digits, _ and -, not \"a b\""),
        ("a: {task: t}\n  a: {task: t}", "a is there twice"),
        ("a: 5", "step a must be a map of keys and values"),
    ])
    func complainsWithTheLine(_ steps: String, _ reason: String) throws {
        let text = "process: p\nversion: 1.0.0\ninput: {n: int}\nsteps:\n  \(steps)\n"
        let error = #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
        let problems = error?.problems ?? []
        #expect(
            problems.contains { $0.text == reason && (5...6).contains($0.line ?? 0) },
            "\(error?.description ?? "")"
        )
    }

    @Test(arguments: [
        ("", "p.yaml: the file is empty"), ("- a", "p.yaml:1: the process must be a map of keys and values"),
        (
            "process: p\nversion: 1\nsteps: {a: {task: t}}",
            "p.yaml:2: the process.version must be three numbers, as in 2.1.0, not 1"
        ),
        ("process: p\nversion: 1.0.0", "p.yaml:1: the process has no steps, as in steps: {…}"),
        ("process: p\nversion: 1.0.0\nsteps: {}", "p.yaml:3: steps must be 1 to 300, not 0"),
        ("process: [", "not valid YAML"), ("a: &a [1]\n? *a\n: 1", "YAML that has both aliases"),
    ])
    func complainsAboutTheWhole(_ text: String, _ reason: String) {
        let error = #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
    }

    @Test func damagedTextsNeverCrash() {
        var random = SeededNumbers(seed: 7)
        let bytes = Array(Self.order.utf8)
        for _ in 0..<300 {
            var damaged = bytes
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                let place = Int.random(in: 0..<damaged.count, using: &random)
                switch Int.random(in: 0..<3, using: &random) {
                case 0: damaged.remove(at: place)
                case 1: damaged.insert(Array("{}[]:,*&?\"'\n -".utf8).randomElement(using: &random) ?? 0, at: place)
                default: damaged.removeSubrange(place..<min(damaged.count, place + 20))
                }
            }
            _ = try? DefinitionFile.read(String(decoding: damaged, as: UTF8.self), file: "p.yaml")
        }
    }
}

/// The same numbers for the same seed.
struct SeededNumbers: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return mixed ^ mixed >> 31
    }
}
