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
        if state.outcome == nil, let held = state.formers.current.first(where: { fate(of: $0) == .held }) {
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
            throw refusal(
                """
                it is not stuck on step \(step.name), which is \(state[Job(step.name)].status.rawValue). \
                To repeat an earlier step, cancel the process and then retry it
                """
            )
        }
        let corrected = try input.map { input throws(ProcessRefusal) in try merged(input) }
        let changed = Set((corrected ?? [:]).filter { self.input[$0.key] != $0.value }.map(\.key))
        if !isOver, let corrected, !changed.isEmpty { try ensureNothingDepends(on: changed, corrected) }
        var again = Set(definition.steps.filter(mustRepeat).map(\.name))
        if isOver, let step { again.formUnion(definition.following([step.name])) }
        again.formUnion(approvalsOfUndoneSteps)
        if !changed.isEmpty { again.formUnion(decidedByInput) }

        note("retry" + (step.map { " from \($0.name)" } ?? ""), who)
        if isOver || !changed.isEmpty { pin(definition.steps.map(\.name)) }
        for step in definition.steps where state.steps[step.name]?.items.isEmpty == false {
            // Format 2 did not store the list.
            guard state.steps[step.name]?.list == nil else { continue }
            record(ProcessEvent(.listed, Job(step.name), value: .array(list(of: step))))
        }
        if let corrected { record(ProcessEvent(.corrected, value: .map(corrected))) }
        for job in state.formers.current where state[job].status == .undoResting {
            record(ProcessEvent(.hastened, job))
        }
        for step in definition.steps where again.contains(step.name) && state.steps[step.name] != nil {
            reset(step, dropsRounds: isOver)
        }
        let isQueued = isOver && hasQuota
        record(ProcessEvent(.resumed, until: isQueued ? nil : deadline, status: isQueued ? .queued : nil))
    }

    private mutating func reset(_ step: StepDefinition, dropsRounds: Bool = false) {
        // Otherwise `reset` would take an approval or a timer for a call in doubt.
        if state[Job(step.name)].status == .running {
            record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
        }
        let note = dropsRounds && step.loop != nil ? ProcessEvent.Note.restart : nil
        let known = state.steps[step.name] ?? StepState()
        record(ProcessEvent(.reset, Job(step.name), text: note))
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

    /// The approvals, conditions and lists that were decided for the input so far.
    private var decidedByInput: [String] {
        definition.steps.flatMap { step -> [String] in
            let job = state[Job(step.name)]
            if job.status == .skipped { return step.isApproval || !job.isManual ? [step.name] : [] }
            if let list = step.each?.list, job.status == .done, list.paths.contains(where: { $0.root == "input" }) {
                return [step.name]
            }
            guard step.isApproval, job.status == .done else { return [] }
            return withItsRace(step)
        }
    }

    /// A decision does not hold for what a compensated step returns when it runs again.
    private var approvalsOfUndoneSteps: [String] {
        let undone = state.steps.filter { $1.job.status == .undone || $1.items.contains { $0.status == .undone } }
        let later = definition.following(Set(undone.keys))
        return definition.steps.filter { $0.isApproval && later.contains($0.name) }.flatMap(withItsRace)
    }

    private func withItsRace(_ step: StepDefinition) -> [String] {
        guard let race = definition.graph.races[step.name] else { return [step.name] }
        return winner(of: race) == step.name ? [step.name, race] : []
    }

    /// Rejects new input that contradicts what a stuck process has done, and has not compensated.
    private func ensureNothingDepends(on changed: Set<String>, _ input: CeleryMap) throws(ProcessRefusal) {
        var corrected = self
        corrected.record(ProcessEvent(.corrected, value: .map(input)))
        let advice = "Cancel the process to compensate it, and then retry with the new input"
        for step in definition.steps {
            let kept = state.jobs(of: step.name).count { state[$0].isKept }
            guard step.isCall, kept > 0 else { continue }
            // A subprocess may contain an approval, which must not be bypassed.
            let uses = step.workPaths.contains { $0.root == "input" && $0.keys.first.map(changed.contains) != false }
            if step.isProcess, uses {
                throw refusal("the subprocess of step \(step.name) had the old input. \(advice)")
            }
            guard step.each?.list.paths.contains(where: { $0.root == "input" }) == true,
                let values = try? corrected.evaluatedList(of: step)
            else { continue }
            if origins(of: values, in: step).compactMap(\.self).count < kept {
                throw refusal("the new input removes items of step \(step.name) that have run. \(advice)")
            }
        }
    }

    private func merged(_ input: CeleryMap) throws(ProcessRefusal) -> CeleryMap {
        do { return try definition.checked((self.input.mapValue ?? [:]).merging(input) { $1 }) } catch {
            throw refusal(error.description)
        }
    }

    /// The jobs that wait for a retry or for their next round.
    private func waiting(_ name: String?) -> [Job] {
        let jobs = state.steps.keys.flatMap(state.jobs) + state.formers.current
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
