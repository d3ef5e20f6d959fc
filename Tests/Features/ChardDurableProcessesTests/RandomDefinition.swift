import CeleryProtocol

@testable import ChardDurableProcesses

/// Random definitions whose tasks name their effect, so that a ledger can be kept.
///
/// The task `set` is idempotent: its effect is its arguments. The task `add` has a new effect each time, and returns a
/// receipt. Their compensations are `unset` and `remove`.
enum RandomDefinition {
    static func make(_ name: String, isRoot: Bool, _ random: inout SeededNumbers) throws -> ProcessDefinition {
        while true {
            var steps: [StepDefinition] = []
            for number in 0..<Int.random(in: 1...(isRoot ? 7 : 2), using: &random) {
                steps += try self.steps(number, after: steps, isRoot: isRoot, &random)
            }
            if random.one(in: 4) {
                steps.append(StepDefinition("last", .task(TaskDefinition("finally"))))
                steps[steps.count - 1].isFinally = true
                steps[steps.count - 1].within = 100_000
            }
            let linked = DefinitionCheck.linked(steps)
            var definition = ProcessDefinition(name, SemanticVersion(1, 0, 0), steps: linked)
            definition.inputs = [ProcessInput("n", .int)]
            definition.onFailure = isRoot && random.one(in: 3) ? .wait : .undo
            definition.timeout = random.one(in: 8) ? 250_000 : nil
            // Outside a loop, the round is always 1. Nested loops would give two rounds the same key.
            let isValid = DefinitionCheck.findings(definition).allSatisfy { $0.text.contains("{{loop.round}}") }
            let bodies = definition.graph.bodies.values
            if isValid, Set(bodies.joined()).count == bodies.joined().count { return definition }
        }
    }

    private static func steps(
        _ number: Int,
        after earlier: [StepDefinition],
        isRoot: Bool,
        _ random: inout SeededNumbers
    ) throws -> [StepDefinition] {
        let name = "s\(number)"
        let after = earlier.map(\.name).filter { _ in random.one(in: 3) }
        var steps: [StepDefinition]
        switch Int.random(in: 0..<(isRoot ? 14 : 6), using: &random) {
        case 0..<6, 12, 13: steps = [try call(name, isProcess: false, &random)]
        case 6, 7: steps = [try call(name, isProcess: true, &random)]
        case 8: steps = [StepDefinition(name, .pause(Int.random(in: 1...5000, using: &random)))]
        case 9: steps = [StepDefinition(name, .approval(role: nil))]
        case 10: steps = [StepDefinition(name, .signal(name))]
        default:
            steps = [StepDefinition("\(name)a", .approval(role: nil)), StepDefinition("\(name)b", .pause(50_000))]
            steps[0].after = after
            steps[1].after = after
            return steps + [StepDefinition(name, .first(steps.map(\.name)))]
        }
        steps[0].after = after
        steps[0].isOptional = random.one(in: 6)
        if random.one(in: 6) { steps[0].condition = try Condition("{{input.n}} > 1") }
        if steps[0].isCall, random.one(in: 6) {
            steps.append(try call("\(name)h", isProcess: false, &random))
            steps[0].catches = [.init(random.one(in: 2) ? "*" : ErrorType.timeout.name, step: "\(name)h")]
        }
        if steps[0].isCall, random.one(in: 6) {
            let from = after.last.flatMap { from in earlier.first { $0.name == from && $0.isCall }?.name }
            let limit = Int.random(in: 2...4, using: &random)
            steps[0].loop = .init(until: try Condition("{{loop.round}} > 2"), limit: limit, every: 1000, from: from)
        }
        return steps
    }

    private static func call(_ name: String, isProcess: Bool, _ random: inout SeededNumbers) throws -> StepDefinition {
        let hasItems = random.one(in: 5)
        let key: CeleryValue = .string(
            "{{process.id}} \(name) {{input.n}} {{loop.round}}" + (hasItems ? " {{item}}" : "")
        )
        var step: StepDefinition
        if isProcess {
            step = StepDefinition(name, .process("child", .any, input: try Template(["n": "{{input.n}}"])))
        } else if random.one(in: 2) {
            let key = random.one(in: 2) ? key : "{{process.idempotency_key}}"
            step = StepDefinition(name, .task(TaskDefinition("set", args: try Template([key]))))
            step.undo = TaskDefinition("unset", args: try Template([key]))
            step.isIdempotent = random.one(in: 2)
        } else {
            step = StepDefinition(name, .task(TaskDefinition("add", args: try Template([key]))))
            step.undo = TaskDefinition("remove", args: try Template([key, "{{result}}"]))
        }
        if isProcess, random.one(in: 3) { step.undo = TaskDefinition("note") }
        if hasItems {
            let items = (0..<Int.random(in: 0...4, using: &random)).map(CeleryValue.int)
            let list = try Template(.array(random.one(in: 3) ? ["{{input.n}}0"] + items : items))
            step.each = .init(list, atOnce: random.one(in: 2) ? 2 : nil)
        }
        step.retries = Int.random(in: 0...2, using: &random)
        step.within = isProcess ? 150_000 : 100_000
        return step
    }
}

extension SeededNumbers {
    mutating func one(in count: Int) -> Bool { Int.random(in: 0..<count, using: &self) == 0 }
}
