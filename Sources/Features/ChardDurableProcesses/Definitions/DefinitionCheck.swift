/// Checks whether the steps of a definition fit together, however it was made.
package enum DefinitionCheck {
    /// A mistake in a step, or in the output if the step is nil.
    package struct Finding: Hashable, Sendable {
        package var step: String?
        package var text: String
    }

    /// All mistakes of a definition whose steps are linked.
    package static func findings(_ definition: ProcessDefinition) -> [Finding] {
        let paths = PathCheck(definition)
        var findings = definition.steps.flatMap { step in
            // A chain of `+` takes the compiler half a minute here.
            let problems: [[String]] = [
                dependencyProblems(of: step, in: definition),
                catchProblems(of: step, in: definition),
                raceProblems(of: step, in: definition),
                loopProblems(of: step, in: definition),
                paths.problems(of: step),
            ]
            return problems.joined().map { Finding(step: step.name, text: $0) }
        }
        findings += paths.problemsOfOutput.map { Finding(step: nil, text: "output: \($0)") }

        var seen: Set<Finding> = []
        return findings.filter { seen.insert($0).inserted }
    }

    private static func dependencyProblems(of step: StepDefinition, in definition: ProcessDefinition) -> [String] {
        var problems: [String] = []
        for name in step.after {
            guard let other = definition[name] else {
                problems.append("depends on the unknown step \(name). \(definition.knownSteps)")
                continue
            }
            if other.isFinally, !step.isFinally {
                problems.append("depends on \(name), which is in finally and runs after all other steps")
            }
        }

        // Only one step of a cycle reports it.
        if let cycle = cycle(from: step.name, in: definition), cycle.min() == step.name {
            problems.append("depends on itself: \((cycle + [step.name]).joined(separator: " after "))")
        }
        if step.isFinally, !step.catches.isEmpty || !step.candidates.isEmpty {
            problems.append("is in finally, which has no branches. Use optional and when instead")
        }
        return problems
    }

    private static func catchProblems(of step: StepDefinition, in definition: ProcessDefinition) -> [String] {
        var problems: [String] = []
        for (index, branch) in step.catches.enumerated() {
            if let handler = definition[branch.step] {
                if handler.isFinally { problems.append("catch: \(branch.step) is in finally, so it runs in any case") }
            } else {
                problems.append("catch: \(branch.step) is not a step. \(definition.knownSteps)")
            }
            if step.catches[..<index].contains(where: { $0.pattern == ErrorType.wildcardPattern }) {
                problems.append("catch: \(branch.pattern) never matches, because \"*\" comes before it")
            }
        }

        let handled = definition.steps.filter { $0.hasHandler(step.name) }.map(\.name)
        if handled.count > 1 {
            problems.append("handles the errors of \(handled.joined(separator: " and ")). Give each its own handler")
        }
        return problems
    }

    private static func raceProblems(of step: StepDefinition, in definition: ProcessDefinition) -> [String] {
        guard case .first(let names) = step.work else { return [] }
        var problems = Set(names).count < 2 ? ["first: list at least two different steps"] : []
        if step.condition != nil { problems.append("cannot have when, because its candidates start without it") }
        for other in names.compactMap({ definition[$0] }) {
            switch other.work {
            case .approval, .pause, .until, .signal: break
            default: problems.append("first: \(other.name) must be an approval, a timer or a signal")
            }
            if other.condition != nil {
                problems.append(
                    "first: \(other.name) cannot have when. Use within and catch: {Timeout: STEP} on that step instead"
                )
            }
            if let race = definition.graph.races[other.name], race != step.name {
                problems.append("first: \(other.name) is also a candidate of \(race)")
            }
            if let earlier = names.first(where: definition.graph.ancestors(of: other.name).contains) {
                problems.append("first: \(other.name) comes after \(earlier), so it can never be the first")
            }
        }
        return problems
    }

    private static func loopProblems(of step: StepDefinition, in definition: ProcessDefinition) -> [String] {
        guard let loop = step.loop, let body = definition.graph.bodies[step.name] else { return [] }
        let graph = definition.graph
        var problems: [String] = []
        if let from = loop.from, from != step.name, !graph.ancestors(of: step.name).contains(from) {
            problems.append("repeat: from must name an earlier step, but \(step.name) does not come after \(from)")
        }

        // Of two loops that overlap, only the one with the later name reports it. A loop of one step may be in another
        // loop.
        for (other, otherBody) in graph.bodies where other < step.name {
            guard body.count > 1, otherBody.count > 1, !otherBody.isDisjoint(with: body) else { continue }
            problems.append("repeat: its loop overlaps the loop of \(other). Move one of them into a subprocess")
        }

        for name in body.sorted() {
            if let race = graph.races[name], !body.contains(race) {
                problems.append("repeat: \(name) is a candidate of \(race), so the loop must include \(race)")
            }
            if definition[name]?.isFinally != step.isFinally {
                problems.append("repeat: \(name) is not in finally, so it cannot be part of this loop")
            }
        }
        return problems
    }

    /// The shortest path from a step back to itself, found by a breadth-first search.
    private static func cycle(from start: String, in definition: ProcessDefinition) -> [String]? {
        guard definition.graph.order.count < definition.steps.count else { return nil }
        var paths = [[start]]
        var seen: Set<String> = []
        while !paths.isEmpty {
            var next: [[String]] = []
            for path in paths {
                for name in definition[path[path.count - 1]]?.after ?? [] {
                    if name == start { return path }
                    if seen.insert(name).inserted { next.append(path + [name]) }
                }
            }
            paths = next
        }
        return nil
    }
}

extension ProcessDefinition {
    /// A sentence for errors about an unknown step.
    var knownSteps: String {
        let maxListed = 30
        return "The steps are: \(steps.map(\.name).prefix(maxListed).joined(separator: ", "))"
    }
}
