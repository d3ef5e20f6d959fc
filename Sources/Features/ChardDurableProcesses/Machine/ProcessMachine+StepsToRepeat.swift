import CeleryProtocol
import OrderedCollections

/// Which steps an operator's `retry` repeats.
extension ProcessMachine {
    /// The names of the steps that start again when the process resumes.
    func stepsToRepeat(from step: StepDefinition?, hasNewInput: Bool) -> Set<String> {
        var names = Set(definition.steps.filter(mustRepeat).map(\.name))
        if state.status.isOver, let step { names.formUnion(definition.following([step.name])) }
        names.formUnion(approvalsOfUndoneSteps)
        if hasNewInput { names.formUnion(decidedByInput) }
        return names
    }

    /// Whether a retry repeats the step. A stuck process repeats what has failed. A process that has ended repeats
    /// every step that is unfinished or was compensated.
    private func mustRepeat(_ step: StepDefinition) -> Bool {
        guard let stepState = state.steps[step.name] else { return false }
        if state.status.isOver {
            let isComplete = stepState.job.status == .done && stepState.items.summary.done >= stepState.items.count
            return step.isFinally || !isComplete
        }
        guard step.isFinally == state.isInFinally else { return false }
        return stepState.job.isBypassed || isStuck(on: step)
    }

    /// The steps whose approval, condition or list was decided with the old input.
    private var decidedByInput: [String] {
        definition.steps.flatMap { step -> [String] in
            let job = state[Job(step.name)]
            switch job.status {
            case .skipped where step.isApproval || !job.isManual: return [step.name]
            case .done where step.iteratesOverInput: return [step.name]
            case .done where step.isApproval: return namesToRepeat(step)
            default: return []
            }
        }
    }

    /// The approvals after compensated steps. A decision does not hold for what such a step returns when it runs again.
    private var approvalsOfUndoneSteps: [String] {
        let undone = state.steps.filter { _, step in
            step.job.status == .undone || step.items.contains { $0.status == .undone }
        }
        let later = definition.following(Set(undone.keys))
        return definition.steps.filter { $0.isApproval && later.contains($0.name) }.flatMap(namesToRepeat)
    }

    /// The steps to repeat for an approval: the approval itself, and its `first` step if it won. A candidate that lost
    /// is not repeated.
    private func namesToRepeat(_ step: StepDefinition) -> [String] {
        guard let race = definition.graph.races[step.name] else { return [step.name] }
        return winner(of: race) == step.name ? [step.name, race] : []
    }

}
