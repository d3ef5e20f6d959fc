import CeleryProtocol
import OrderedCollections

/// An operator's `retry`.
extension ProcessMachine {
    /// Retries a step or the whole process. What that means depends on the status of the process.
    ///
    /// - Parameters:
    ///   - name: The step to retry, or nil for everything that has failed.
    ///   - input: Values that replace those of the process's input.
    mutating func retry(_ name: String?, _ input: CeleryMap?, by actor: String) throws(ProcessRefusal) {
        let step = try name.map { name throws(ProcessRefusal) in try requireStep(name) }
        let isCompensating = state.outcome != nil || state.reopenedFrom != nil
        if input != nil, isCompensating || state.ending != nil || state.status == .running {
            throw refusal("the input can be changed only when the process has failed, or is stuck on a step")
        }
        if state.outcome == nil, let held = state.formers.current.first(where: { fate(of: $0) == .held }) {
            throw refusal(explanation(ofHeld: held))
        }
        if isCompensating { return try retryNow(name, by: actor) }

        switch state.status {
        case .completed: throw refusal("it has completed. Start a new process instead")
        case .queued: throw refusal("it is still queued")
        case .running:
            guard let step else {
                if !delayedJobs(nil).isEmpty { return try retryNow(nil, by: actor) }
                throw refusal("it is running. To retry a running step, name it with --from")
            }
            try restart(running: step, by: actor)
        default: try resume(from: step, input, by: actor)
        }
    }

    /// Abandons a step's current attempt and begins another. A step that waits for a retry is retried at once.
    private mutating func restart(running step: StepDefinition, by actor: String) throws(ProcessRefusal) {
        if !delayedJobs(step.name).isEmpty { return try retryNow(step.name, by: actor) }
        let status = state[Job(step.name)].status
        guard status == .running else { throw refusal("step \(step.name) is not running. It is \(status.rawValue)") }
        note("retry of \(step.name)", by: actor)
        abandonCalls(of: step)
        reset(step)
    }

    /// Continues a process that is stuck or has ended.
    private mutating func resume(
        from step: StepDefinition?,
        _ input: CeleryMap?,
        by actor: String
    ) throws(ProcessRefusal) {
        let isOver = state.status.isOver
        if isOver, let parent = state.parent {
            throw refusal("it is a subprocess of \(parent.process), which has continued. Retry that process instead")
        }
        if !isOver, let step, state[Job(step.name)].status != .failed || isTolerated(step) {
            if !delayedJobs(step.name).isEmpty, input == nil { return try retryNow(step.name, by: actor) }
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
        let repeated = stepsToRepeat(from: step, hasNewInput: !changed.isEmpty)

        note("retry" + (step.map { " from \($0.name)" } ?? ""), by: actor)
        if isOver || !changed.isEmpty { pin(definition.steps.map(\.name)) }
        storeMissingLists()

        if let corrected { record(ProcessEvent(.corrected, value: .map(corrected))) }
        for job in state.formers.current where state[job].status == .undoResting {
            record(ProcessEvent(.hastened, job))
        }
        for step in definition.steps where repeated.contains(step.name) && state.steps[step.name] != nil {
            reset(step, dropsRounds: isOver)
        }
        let isQueued = isOver && hasQuota
        record(ProcessEvent(.resumed, until: isQueued ? nil : deadline, status: isQueued ? .queued : nil))
    }

    /// The names of the steps that start again when the process resumes.
    private func stepsToRepeat(from step: StepDefinition?, hasNewInput: Bool) -> Set<String> {
        var names = Set(definition.steps.filter(mustRepeat).map(\.name))
        if state.status.isOver, let step { names.formUnion(definition.following([step.name])) }
        names.formUnion(approvalsOfUndoneSteps)
        if hasNewInput { names.formUnion(decidedByInput) }
        return names
    }

    /// Records the lists of `each` before the input changes, because storage format 2 did not store them.
    private mutating func storeMissingLists() {
        for step in definition.steps {
            guard let stepState = state.steps[step.name], !stepState.items.isEmpty, stepState.list == nil else {
                continue
            }
            record(ProcessEvent(.listed, Job(step.name), value: .array(list(of: step))))
        }
    }

    /// Makes a step start again. With `dropsRounds`, its loop starts from the first round.
    private mutating func reset(_ step: StepDefinition, dropsRounds: Bool = false) {
        // A running step is skipped first, because the event `reset` would take an approval or a timer for a call in
        // doubt.
        if state[Job(step.name)].status == .running {
            record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
        }
        let note = dropsRounds && step.loop != nil ? ProcessEvent.Note.restart : nil
        let stepState = state.steps[step.name] ?? StepState()
        record(ProcessEvent(.reset, Job(step.name), text: note))

        guard note == nil, step.loop != nil, stepState.job.errorType == ErrorType.loopLimit else { return }
        // After `LoopLimit`, a retry grants one more round of this step.
        pin(definition.steps.map(\.name).filter { definition.graph.bodies[step.name]?.contains($0) == true })
        let previous = stepState.previous.map(value)
        record(ProcessEvent(.repeated, Job(step.name), call: stepState.job.round + 1, value: previous))
    }

    /// Whether a retry repeats the step. A stuck process repeats what has failed. A process that has ended repeats
    /// every step that is unfinished or was compensated.
    private func mustRepeat(_ step: StepDefinition) -> Bool {
        guard let stepState = state.steps[step.name] else { return false }
        if state.status.isOver {
            return step.isFinally || stepState.job.status != .done
                || stepState.items.summary.done < stepState.items.count
        }
        guard step.isFinally == (state.ending != nil) else { return false }
        return stepState.job.isBypassed || stepState.job.status == .failed && !isTolerated(step)
    }

    /// The steps whose approval, condition or list was decided with the old input.
    private var decidedByInput: [String] {
        definition.steps.flatMap { step -> [String] in
            let job = state[Job(step.name)]
            if job.status == .skipped { return step.isApproval || !job.isManual ? [step.name] : [] }
            if let list = step.each?.list, job.status == .done, list.paths.contains(where: { $0.root == "input" }) {
                return [step.name]
            }
            guard step.isApproval, job.status == .done else { return [] }
            return namesToRepeat(step)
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

    /// Rejects new input that contradicts what a stuck process has done, and has not compensated.
    private func ensureNothingDepends(on changed: Set<String>, _ input: CeleryMap) throws(ProcessRefusal) {
        var corrected = self
        corrected.record(ProcessEvent(.corrected, value: .map(input)))
        let advice = "Cancel the process to compensate it, and then retry with the new input"
        for step in definition.steps {
            let kept = state.jobs(of: step.name).count { state[$0].isKept }
            guard step.isCall, kept > 0 else { continue }
            // A subprocess may contain an approval, which must not be bypassed.
            let usesChangedInput = step.workPaths.contains { path in
                // A path without keys refers to the whole input.
                path.root == "input" && (path.keys.first.map(changed.contains) ?? true)
            }
            if step.isProcess, usesChangedInput {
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

    /// The process's input with these values replaced, checked by the definition.
    private func merged(_ input: CeleryMap) throws(ProcessRefusal) -> CeleryMap {
        let current = self.input.mapValue ?? [:]
        do {
            return try definition.checked(current.merging(input) { _, new in new })
        } catch {
            throw refusal(error.description)
        }
    }

    /// The jobs that wait for a retry or for their next round, in one step or, if `name` is nil, in all steps.
    private func delayedJobs(_ name: String?) -> [Job] {
        let jobs = state.steps.keys.flatMap(state.jobs) + state.formers.current
        return jobs.filter { (name == nil || name == $0.step) && !state[$0].isActive && state[$0].due != nil }
    }

    /// Ends the delay of the jobs that wait for a retry.
    private mutating func retryNow(_ name: String?, by actor: String) throws(ProcessRefusal) {
        let jobs = delayedJobs(name)
        guard !jobs.isEmpty else {
            throw refusal("nothing\(name.map { " in step \($0)" } ?? "") is waiting for a retry")
        }
        note("retry at once", by: actor)
        for job in jobs { record(ProcessEvent(.hastened, job)) }
    }
}
