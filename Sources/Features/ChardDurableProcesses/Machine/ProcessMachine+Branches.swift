import OrderedCollections

/// Branching after `catch` and `first`.
extension ProcessMachine {
    /// Whether the process continues after this step's failure.
    func isTolerated(_ step: StepDefinition) -> Bool { step.isOptional || handler(of: step) != nil }

    private func handler(of step: StepDefinition) -> String? {
        guard !step.catches.isEmpty, case let job = state[Job(step.name)], job.status == .failed else { return nil }
        return step.catches.first { ErrorType.matches(job.errorType, $0.pattern) }?.step
    }

    /// The candidate of a `first` step that has ended.
    func winner(of race: String) -> String? {
        definition[race]?.candidates.first { [.done, .failed].contains(state[Job($0)].status) }
    }

    /// Whether the step is on a branch that was not taken, or has lost its race before it began.
    func isBypassed(_ step: StepDefinition) -> Bool {
        if let race = definition.graph.races[step.name], winner(of: race) != nil { return true }
        return definition.graph.branches[step.name]?.contains { name, branches in
            guard let choice = definition[name] else { return false }
            let taken = choice.candidates.isEmpty ? handler(of: choice) ?? StepGraph.success : winner(of: name)
            return taken.map(branches.contains) != true
        } ?? false
    }

    /// Skips the other candidates of a race that has just been won.
    mutating func decideRace(for step: StepDefinition) {
        guard let race = definition.graph.races[step.name] else { return }
        for name in definition[race]?.candidates ?? [] where [.pending, .running].contains(state[Job(name)].status) {
            record(ProcessEvent(.skipped, Job(name), text: ProcessEvent.Note.branch))
        }
    }
}
