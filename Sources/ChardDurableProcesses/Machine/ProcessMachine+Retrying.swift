import CeleryProtocol
import OrderedCollections

/// An operator's `retry`.
extension ProcessMachine {
    mutating func retry(_ name: String?, _ input: CeleryMap?, _ who: String) throws(ProcessRefusal) {
        let step = try name.map { name throws(ProcessRefusal) in try known(name) }
        let isWindingUp = state.outcome != nil || state.reopenedFrom != nil
        if input != nil, isWindingUp || state.ending != nil || state.status == .running {
            throw refusal("the input can be changed only when the process has failed, or is stuck on a step")
        }
        if state.outcome == nil, let held = state.formerJobs.first(where: { fate(of: $0) == .held }) {
            throw refusal(explanation(ofHeld: held))
        }
        if isWindingUp { return try hasten(name, who) }
        switch state.status {
        case .completed: throw refusal("it has completed. Start a new process instead")
        case .queued: throw refusal("it is still queued")
        case .running:
            guard let step else {
                if !waiting(nil).isEmpty { return try hasten(nil, who) }
                throw refusal("it is running. To retry a running step, name it with --from")
            }
            try restart(running: step, who)
        default: try resume(from: step, input, who)
        }
    }

    private mutating func restart(running step: StepDefinition, _ who: String) throws(ProcessRefusal) {
        if !waiting(step.name).isEmpty { return try hasten(step.name, who) }
        let status = state[Job(step.name)].status
        guard status == .running else { throw refusal("step \(step.name) is not running. It is \(status.rawValue)") }
        note("retry of \(step.name)", who)
        leave(step)
        reset(step)
    }

    /// A process that is stuck or has ended continues.
    private mutating func resume(from step: StepDefinition?, _ input: CeleryMap?, _ who: String) throws(ProcessRefusal)
    {
        let isOver = state.status.isOver
        if isOver, let parent = state.parent {
            throw refusal("it is a subprocess of \(parent.process), which has continued. Retry that process instead")
        }
        if !isOver, let step, state[Job(step.name)].status != .failed || isTolerated(step) {
            if !waiting(step.name).isEmpty, input == nil { return try hasten(step.name, who) }
            throw refusal("it is not stuck on step \(step.name), which is \(state[Job(step.name)].status.rawValue)")
        }
        let corrected = try input.map { input throws(ProcessRefusal) in try merged(input) }
        let changed = Set((corrected ?? [:]).filter { self.input[$0.key] != $0.value }.map(\.key))
        let relisted = stepsWithItems(over: changed)
        if !isOver, let name = relisted.first {
            throw refusal(
                """
                the new input changes the list of step \(name), and some of its items are done. \
                Cancel the process to compensate them, and then retry it
                """
            )
        }
        var again = Set(definition.steps.filter(mustRepeat).map(\.name))
        if isOver, let step { again.formUnion(definition.following([step.name])) }
        if !changed.isEmpty { again.formUnion(decidedByInput) }

        note("retry" + (step.map { " from \($0.name)" } ?? ""), who)
        if isOver || !changed.isEmpty { pin(definition.steps.map(\.name)) }
        if let corrected { record(ProcessEvent(.corrected, value: .map(corrected))) }
        for job in state.formerJobs where state[job].status == .undoResting { record(ProcessEvent(.hastened, job)) }
        for step in definition.steps where again.contains(step.name) && state.steps[step.name] != nil {
            reset(step, dropsItems: relisted.contains(step.name), dropsRounds: isOver)
        }
        let isQueued = isOver && hasQuota
        record(ProcessEvent(.resumed, until: isQueued ? nil : deadline, status: isQueued ? .queued : nil))
    }

    private mutating func reset(_ step: StepDefinition, dropsItems: Bool = false, dropsRounds: Bool = false) {
        // Otherwise `reset` would take an approval or a timer for a call in doubt.
        if state[Job(step.name)].status == .running {
            record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
        }
        let note = dropsRounds && step.loop != nil ? ProcessEvent.Note.restart : nil
        // Items that are still running keep their calls.
        leave(step)
        let known = state.steps[step.name] ?? StepState()
        record(ProcessEvent(.reset, Job(step.name), text: note, value: dropsItems ? true : nil))
        guard note == nil, step.loop != nil, known.job.errorType == ErrorType.loopLimit else { return }
        // The operator grants one more round of this step.
        pin(definition.steps.map(\.name).filter { definition.graph.bodies[step.name]?.contains($0) == true })
        record(ProcessEvent(.repeated, Job(step.name), call: known.job.round + 1, value: known.previous.map(value)))
    }

    /// A stuck process repeats what has failed. One that has ended repeats all that is not done, or no longer.
    private func mustRepeat(_ step: StepDefinition) -> Bool {
        guard let known = state.steps[step.name] else { return false }
        if state.status.isOver {
            return step.isFinally || known.job.status != .done || known.items.summary.done < known.items.count
        }
        guard step.isFinally == (state.ending != nil) else { return false }
        return known.job.isBypassed || known.job.status == .failed && !isTolerated(step)
    }

    /// The approvals and conditions that were decided for the input so far.
    private var decidedByInput: [String] {
        definition.steps.flatMap { step -> [String] in
            let job = state[Job(step.name)]
            if job.status == .skipped { return step.isApproval || !job.isManual ? [step.name] : [] }
            guard step.isApproval, job.status == .done else { return [] }
            return [step.name] + (definition.graph.races[step.name].map { [$0] } ?? [])
        }
    }

    /// The steps whose list depends on one of these inputs, and whose items may have taken effect.
    private func stepsWithItems(over inputs: Set<String>) -> [String] {
        definition.steps.filter { step in
            let paths = step.each?.list.paths.filter { $0.root == "input" } ?? []
            return paths.contains { $0.keys.first.map(inputs.contains) ?? !inputs.isEmpty }
                && state.steps[step.name]?.items.contains { $0.needsUndoing || $0.status == .running } == true
        }.map(\.name)
    }

    private func merged(_ input: CeleryMap) throws(ProcessRefusal) -> CeleryMap {
        do { return try definition.checked((self.input.mapValue ?? [:]).merging(input) { $1 }) } catch {
            throw refusal(error.description)
        }
    }

    /// The jobs that wait for a retry or for their next round.
    private func waiting(_ name: String?) -> [Job] {
        let jobs = state.steps.keys.flatMap(state.jobs) + state.formerJobs
        return jobs.filter { (name == nil || name == $0.step) && !state[$0].isActive && state[$0].due != nil }
    }

    private mutating func hasten(_ name: String?, _ who: String) throws(ProcessRefusal) {
        let found = waiting(name)
        guard !found.isEmpty else {
            throw refusal("nothing\(name.map { " in step \($0)" } ?? "") is waiting for a retry")
        }
        note("retry at once", who)
        for job in found { record(ProcessEvent(.hastened, job)) }
    }
}
