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
            (["amount": 1], "order 2.1.0 requires the input order_id (type int)"),
            (["order_id": "7", "amount": 1], "the input order_id of order 2.1.0 must be of type int, not str"),
            (
                ["order_id": 7, "amount": 1, "nope": 1],
                "order 2.1.0 has no input nope"
            ),
        ] as [(CeleryValue, String)]
    )
    func refusesInput(_ input: CeleryValue, _ reason: String) throws {
        let definition = try DefinitionFile.read(Self.order, file: "order.yaml")
        let error = #expect(throws: TemplateError.self) { try definition.checked(input.mapValue ?? [:]) }
        #expect(error?.description.hasPrefix(reason) == true)
    }

    /// A line of steps, and the start of its problem.
    @Test(arguments: [
        ("a: {task: t, after: b}", "step a depends on the unknown step b"),
        ("a: {task: t, after: a}", "step a depends on itself: a after a"),
        (
            "a: {task: t, args: ['{{b.result}}']}\n  b: {task: t, after: c}\n  c: {task: t, after: a}",
            "step a depends on itself: a after b after c after a"
        ),
        ("a: {task: t, args: ['{{ 1 + input.x }}']}", "step a {{input.x}}: there is no input x"),
        ("a: {task: t, args: ['{{b.result}}']}", "step a {{b.result}}: b is not a step"),
        ("a: {task: t}\n  b: {task: t, args: ['{{a}}']}", "step b {{a}}: use one of {{a.result}}"),
        ("a: {task: t, args: ['{{item}}']}", "step a {{item}} is available only"),
        (
            "a: {task: t, undo: {task: u, args: ['{{b.result}}']}}\n  b: {task: t}",
            "step a undo: {{b.result}} may not have finished by then"
        ),
        ("a: {taks: t}", "step a has no type; add one of task, approval, wait, process, first, fail"),
        ("a: {task: t, approval: boss}", "step a can have only one of task, approval"),
        ("a: {task: t, agrs: []}", "step a has an unknown key agrs; the keys are task, args, kwargs"),
        ("a: {task: t, args: [{{input.n}}]}", DefinitionYAML.bracesHint),
        ("a: {task: t, args: 5}", "step a.args must be a list, as in [\"{{input.order_id}}\"]"),
        ("a: {task: t, when: 'n > 1'}", "step a.when: in \"n > 1\": unexpected 'n'; put strings in quotes"),
        ("a: {task: t, retries: many}", "step a.retries must be an integer from 0 to 1000"),
        ("a: {wait: soon}", "step a.wait must be a positive duration such as 30s, 1h30m, 2d or 1w, not soon"),
        ("a: {wait: 1s, undo: {task: t}}", "step a.undo is only for task and process steps"),
        ("a: {process: p, version: new}", "step a.version must be a version or a range"),
        ("input: {task: t}", "the step name input is reserved"),
        ("a b: {task: t}", "a step name must be 1 to 100 letters, digits, '_' or '-', not \"a b\""),
        ("a: {task: t}\n  a: {task: t}", "duplicate key a"),
        ("a: 5", "step a must be a map of keys and values"),
    ])
    func complainsWithTheLine(_ steps: String, _ reason: String) throws {
        let text = "process: p\nversion: 1.0.0\ninput: {n: int}\nsteps:\n  \(steps)\n"
        let error = #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
        let problems = error?.problems ?? []
        #expect(
            problems.contains { $0.text.hasPrefix(reason) && (5...6).contains($0.line ?? 0) },
            "\(error?.description ?? "")"
        )
    }

    @Test(arguments: [
        ("", "p.yaml: the file is empty"), ("- a", "p.yaml:1: the process must be a map of keys and values"),
        (
            "process: p\nversion: 1\nsteps: {a: {task: t}}",
            "p.yaml:2: version must be three numbers, as in 2.1.0, not 1"
        ),
        ("process: p\nversion: 1.0.0", "p.yaml:1: the process needs the key steps, for example steps: {…}"),
        ("process: p\nversion: 1.0.0\nsteps: {}", "p.yaml:3: steps is empty"),
        ("process: [", "invalid YAML"), ("a: &a [1]\n? *a\n: 1", "p.yaml:2: a key or a string that starts with *"),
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
