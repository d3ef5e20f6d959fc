import OrderedCollections

/// Branching after `catch` and `first`.
extension ProcessMachine {
    /// Whether the process continues after this step's failure.
    func isTolerated(_ step: StepDefinition) -> Bool { step.isOptional || handler(of: step) != nil }

    /// The step that handles this step's error, or nil if it has not failed or no error branch matches.
    private func handler(of step: StepDefinition) -> String? {
        guard !step.catches.isEmpty else { return nil }
        let job = state[Job(step.name)]
        guard job.status == .failed else { return nil }
        return step.catches.first { ErrorType.matches(job.errorType, $0.pattern) }?.step
    }

    /// The candidate of a `first` step that has ended.
    func winner(of race: String) -> String? {
        definition[race]?.candidates.first { [.done, .failed].contains(state[Job($0)].status) }
    }

    /// Whether the step is on a branch that was not taken, or has lost its race before it began.
    func isBypassed(_ step: StepDefinition) -> Bool {
        if let race = definition.graph.races[step.name], winner(of: race) != nil { return true }
        guard let choices = definition.graph.branches[step.name] else { return false }
        return choices.contains { name, branches in
            guard let choice = definition[name] else { return false }
            guard let taken = takenBranch(of: choice) else { return true }
            return !branches.contains(taken)
        }
    }

    /// The branch that a step with `catch` or a `first` step has taken, or nil if no candidate has ended.
    private func takenBranch(of choice: StepDefinition) -> String? {
        guard choice.candidates.isEmpty else { return winner(of: choice.name) }
        return handler(of: choice) ?? StepGraph.success
    }

    /// Skips the other candidates of a race that has just been won.
    mutating func decideRace(for step: StepDefinition) {
        guard let race = definition.graph.races[step.name] else { return }
        for name in definition[race]?.candidates ?? [] {
            let status = state[Job(name)].status
            guard status == .pending || status == .running else { continue }
            record(ProcessEvent(.skipped, Job(name), text: ProcessEvent.Note.branch))
        }
    }
}
