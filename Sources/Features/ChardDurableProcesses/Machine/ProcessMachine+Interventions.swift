import CeleryProtocol
import OrderedCollections

/// What operators do to single steps: skip, resolve and compensate them.
extension ProcessMachine {
    /// Continues without a step. For a step that succeeded twice, it keeps both successes instead.
    mutating func skip(_ name: String, by actor: String) throws(ProcessRefusal) {
        let step = try requireStep(name)
        if decideHeld(name, as: .kept, action: "keep both successes of \(name)", by: actor) { return }
        if try markCompensationDone(of: step, by: actor, verb: "skip") { return }
        try ensureOpen(step, verb: "skip")
        note("skip \(name)", by: actor)
        markSkipped(Job(name), note: ProcessEvent.Note.manual)
        clearStuck()
    }

    /// Completes a step with the result that an operator gives.
    mutating func resolve(_ name: String, _ value: CeleryValue, by actor: String) throws(ProcessRefusal) {
        let step = try requireStep(name)
        if try markCompensationDone(of: step, by: actor, verb: "resolve") { return }
        try ensureOpen(step, verb: "resolve")
        note("resolve \(name)", by: actor)
        abandonCalls(of: step)
        succeed(Job(name), value, note: ProcessEvent.Note.manual)
        clearStuck()
    }

    /// Compensates the extra success of a step that succeeded twice.
    mutating func compensate(_ name: String, by actor: String) throws(ProcessRefusal) {
        let step = try requireStep(name)
        guard decideHeld(step.name, as: .unwanted, action: "compensate the extra success of \(name)", by: actor) else {
            throw refusal("step \(name) has no extra success. To compensate the whole process, cancel it")
        }
    }

    /// Gives a fate to the step's successes that wait for an operator.
    ///
    /// - Returns: Whether there were any.
    private mutating func decideHeld(
        _ name: String,
        as fate: FormerJob.Fate,
        action: String,
        by actor: String
    ) -> Bool {
        let held = state.formerJobs.activeKeys.filter { $0.step == name && self.fate(of: $0) == .held }
        guard !held.isEmpty, !state.isBeingCompensated else { return false }
        note(action, by: actor)
        for job in held { record(ProcessEvent(.released, job, text: fate.rawValue)) }
        clearStuck()
        return true
    }

    /// Throws unless the step can still be skipped or resolved. `verb` names the command in the error.
    private func ensureOpen(_ step: StepDefinition, verb: String) throws(ProcessRefusal) {
        guard let obstacle = obstacleToIntervening(in: step) else { return }
        throw refusal("cannot \(verb) step \(step.name): \(obstacle)")
    }

    /// Why the step cannot be skipped or resolved, or nil if it can.
    private func obstacleToIntervening(in step: StepDefinition) -> String? {
        if let endedStatus { return "the process is \(endedStatus.rawValue)" }
        if state.status == .queued { return "the process is \(state.status.rawValue)" }

        let status = state[Job(step.name)].status
        guard [.pending, .running, .resting, .failed].contains(status) else { return "it is \(status.rawValue)" }
        if state.isInFinally, !step.isFinally { return "only the steps of finally are left" }
        if status == .failed, !state.isBeingCompensated, isTolerated(step) {
            return "it has failed, and the process has continued without it"
        }
        return nil
    }

    /// Marks a step's compensation as done, which is what `skip` and `resolve` mean for a step that is being
    /// compensated.
    ///
    /// - Returns: Whether the command applied to a compensation.
    private mutating func markCompensationDone(
        of step: StepDefinition,
        by actor: String,
        verb: String
    ) throws(ProcessRefusal) -> Bool {
        let jobs = state.jobs(of: step.name) + state.formerJobs.activeKeys.filter { $0.step == step.name }
        var compensating = jobs.filter { state[$0].isBeingCompensated }
        // If the command can apply to the step itself, it affects only compensations that are stuck.
        if !state.isBeingCompensated, state.status == .stuck || obstacleToIntervening(in: step) == nil {
            compensating.removeAll { state[$0].undoTries < Self.maxUndoFailures }
        }
        guard !compensating.isEmpty else {
            guard state.isBeingCompensated, !jobs.contains(where: { state[$0].status == .running }) else {
                return false
            }
            throw refusal("step \(step.name) is not being compensated. It is \(state[Job(step.name)].status.rawValue)")
        }

        note("\(verb) the compensation of \(step.name)", by: actor)
        for job in compensating { markUndone(job) }
        return true
    }

    /// Stops waiting for the step's tasks and subprocesses. The caller decides what happens to them.
    mutating func abandonCalls(of step: StepDefinition) {
        guard step.isCall else { return }
        for job in state.jobs(of: step.name) {
            let jobState = state[job]
            switch jobState.status {
            case .running:
                stopCall(of: job)
                record(ProcessEvent(.lapsed, job, call: jobState.call, text: "abandoned by an operator"))
            case .resting where job.item != nil:
                record(ProcessEvent(.failed, job, text: jobState.error, type: jobState.errorType))
            default:
                break
            }
        }
    }

    /// Records an operator's action in the history.
    mutating func note(_ action: String, by actor: String) {
        record(ProcessEvent(.noted, text: "\(action) by \(actor)"))
    }
}
