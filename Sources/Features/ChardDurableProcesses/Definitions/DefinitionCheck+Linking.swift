/// The dependencies that a definition does not spell out.
extension DefinitionCheck {
    /// Adds to each step's `after` the steps that it depends on implicitly.
    package static func linked(_ steps: [StepDefinition]) -> [StepDefinition] {
        let names = Set(steps.map(\.name))
        var linked = steps.map { linking($0, among: steps, names: names) }

        // A step outside a loop must not use the results of a round that may be repeated.
        for (lastStep, body) in StepGraph(linked).bodies.sorted(by: { $0.key < $1.key }) {
            for index in linked.indices {
                let step = linked[index]
                guard !body.contains(step.name), step.after.contains(where: body.contains) else { continue }
                linked[index].link(lastStep, onlyObserves: true)
            }
        }
        return linked
    }

    /// Makes a step depend on the steps whose errors it handles, on its candidates, and on the steps that it refers to.
    private static func linking(
        _ step: StepDefinition,
        among steps: [StepDefinition],
        names: Set<String>
    ) -> StepDefinition {
        var step = step
        for other in steps where other.hasHandler(step.name) {
            step.link(other.name)
        }
        for candidate in step.candidates {
            step.link(candidate)
        }
        let paths = step.paths + (step.loop?.until.paths ?? [])
        for path in paths where names.contains(path.root) && path.root != step.name {
            step.link(path.root, onlyObserves: path.keys.first != "result")
        }
        return step
    }

}

extension StepDefinition {
    /// Adds a dependency. With `onlyObserves`, the step waits for the other one but does not join its branch.
    fileprivate mutating func link(_ name: String, onlyObserves: Bool = false) {
        if !after.contains(name) {
            after.append(name)
            if onlyObserves { observed.insert(name) }
        } else if !onlyObserves {
            observed.remove(name)
        }
    }
}
