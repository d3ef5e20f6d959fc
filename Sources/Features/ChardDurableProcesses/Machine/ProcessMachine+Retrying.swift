import CeleryProtocol
import OrderedCollections

/// An operator's `retry`.
extension ProcessMachine {
    /// Retries a step or the whole process. What that means depends on the status of the process.
    ///
    /// - Parameters:
    ///   - name: The step to retry, or nil for everything that has failed.
    ///   - input: Values that replace those of the process's input.
    mutating func retry(_ name: String?, input: CeleryMap?, by actor: String) throws(ProcessRefusal) {
        let step = try name.map { name throws(ProcessRefusal) in try requireStep(name) }
        let isCompensating = state.isBeingCompensated || state.isReopened
        let acceptsInput = !isCompensating && !state.isInFinally && state.status != .running
        if input != nil, !acceptsInput {
            throw refusal("the input can be changed only when the process has failed, or is stuck on a step")
        }
        if !state.isBeingCompensated, let held = state.formerJobs.activeKeys.first(where: { fate(of: $0) == .held }) {
            throw refusal(explanation(ofHeld: held))
        }
        if isCompensating { return try retryNow(name, by: actor) }

        switch state.status {
        case .completed: throw refusal("it has completed. Start a new process instead")
        case .queued: throw refusal("it is still queued")
        case .running:
            guard let step else {
                if !delayedJobs(in: nil).isEmpty { return try retryNow(nil, by: actor) }
                throw refusal("it is running. To retry a running step, name it with --from")
            }
            try restart(running: step, by: actor)
        default: try resume(from: step, input: input, by: actor)
        }
    }

    /// Abandons a step's current attempt and begins another. A step that waits for a retry is retried at once.
    private mutating func restart(running step: StepDefinition, by actor: String) throws(ProcessRefusal) {
        if !delayedJobs(in: step.name).isEmpty { return try retryNow(step.name, by: actor) }
        let status = state[Job(step.name)].status
        guard status == .running else { throw refusal("step \(step.name) is not running. It is \(status.rawValue)") }
        note("retry of \(step.name)", by: actor)
        abandonCalls(of: step)
        reset(step)
    }

    /// Continues a process that is stuck or has ended.
    private mutating func resume(
        from step: StepDefinition?,
        input: CeleryMap?,
        by actor: String
    ) throws(ProcessRefusal) {
        let isOver = state.status.isOver
        if isOver, let parent = state.parent {
            throw refusal("it is a subprocess of \(parent.process), which has continued. Retry that process instead")
        }
        if !isOver, let step, !isStuck(on: step) {
            if !delayedJobs(in: step.name).isEmpty, input == nil { return try retryNow(step.name, by: actor) }
            throw refusal(
                """
                it is not stuck on step \(step.name), which is \(state[Job(step.name)].status.rawValue). \
                To repeat an earlier step, cancel the process and then retry it
                """
            )
        }

        let correction = try input.map { input throws(ProcessRefusal) in try self.correction(replacing: input) }
        if !isOver, let correction, correction.changesInput { try ensureNothingDepends(on: correction) }
        recordResumption(from: step, correction: correction, by: actor)
    }

    /// Whether the step has failed, and the process cannot continue without it.
    func isStuck(on step: StepDefinition) -> Bool {
        state[Job(step.name)].status == .failed && !isTolerated(step)
    }

    /// Records the events of a retry that has been accepted.
    private mutating func recordResumption(from step: StepDefinition?, correction: InputCorrection?, by actor: String) {
        let isOver = state.status.isOver
        let hasNewInput = correction?.changesInput ?? false
        let repeated = stepsToRepeat(from: step, hasNewInput: hasNewInput)

        note("retry" + (step.map { " from \($0.name)" } ?? ""), by: actor)
        if isOver || hasNewInput { pin(definition.steps.map(\.name)) }
        storeMissingLists()

        if let correction { record(ProcessEvent(.corrected, value: .map(correction.input))) }
        for job in state.formerJobs.activeKeys where state[job].status == .undoResting {
            record(ProcessEvent(.hastened, job))
        }
        for step in definition.steps where repeated.contains(step.name) && state.steps[step.name] != nil {
            reset(step, dropsRounds: isOver)
        }
        let isQueued = isOver && hasQuota
        record(ProcessEvent(.resumed, until: isQueued ? nil : deadline, status: isQueued ? .queued : nil))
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
        let restartsLoop = dropsRounds && step.loop != nil
        let stepState = state.steps[step.name] ?? StepState()
        record(ProcessEvent(.reset, Job(step.name), text: restartsLoop ? ProcessEvent.Note.restart : nil))

        guard !restartsLoop, step.loop != nil, stepState.job.errorType == ErrorType.loopLimit else { return }
        // After `LoopLimit`, a retry grants one more round of this step.
        let body = definition.graph.bodies[step.name] ?? []
        pin(definition.steps.map(\.name).filter { body.contains($0) })
        let previous = stepState.previous.map(value)
        record(ProcessEvent(.repeated, Job(step.name), call: stepState.job.round + 1, value: previous))
    }

    /// The jobs that wait for a retry or for their next round, in one step or, if `name` is nil, in all steps.
    private func delayedJobs(in name: String?) -> [Job] {
        let jobs = state.steps.keys.flatMap(state.jobs) + state.formerJobs.activeKeys
        return jobs.filter { job in
            if let name, name != job.step { return false }
            return !state[job].isActive && state[job].due != nil
        }
    }

    /// Ends the delay of the jobs that wait for a retry.
    private mutating func retryNow(_ name: String?, by actor: String) throws(ProcessRefusal) {
        let jobs = delayedJobs(in: name)
        guard !jobs.isEmpty else {
            throw refusal("nothing\(name.map { " in step \($0)" } ?? "") is waiting for a retry")
        }
        note("retry at once", by: actor)
        for job in jobs { record(ProcessEvent(.hastened, job)) }
    }
}
