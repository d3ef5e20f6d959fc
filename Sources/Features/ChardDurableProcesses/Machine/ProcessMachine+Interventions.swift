import CeleryProtocol
import OrderedCollections

/// What operators do to single steps: skip, resolve and compensate them.
extension ProcessMachine {
    mutating func skip(_ name: String, _ who: String) throws(ProcessRefusal) {
        let step = try known(name)
        if decideHeld(name, as: .kept, "keep both successes of \(name)", who) { return }
        if try markUndone(step, who, "skip") { return }
        try ensureOpen(step, "skip")
        note("skip \(name)", who)
        passOver(Job(name), ProcessEvent.Note.manual)
        clearStuck()
    }

    mutating func resolve(_ name: String, _ value: CeleryValue, _ who: String) throws(ProcessRefusal) {
        let step = try known(name)
        if try markUndone(step, who, "resolve") { return }
        try ensureOpen(step, "resolve")
        note("resolve \(name)", who)
        leave(step)
        succeed(Job(name), value, note: ProcessEvent.Note.manual)
        clearStuck()
    }

    mutating func compensate(_ name: String, _ who: String) throws(ProcessRefusal) {
        guard decideHeld(try known(name).name, as: .unwanted, "compensate the extra success of \(name)", who) else {
            throw refusal("step \(name) has no extra success. To compensate the whole process, cancel it")
        }
    }

    /// - Returns: Whether the step has successes that wait for an operator.
    private mutating func decideHeld(_ name: String, as fate: FormerJob.Fate, _ what: String, _ who: String) -> Bool {
        let held = state.formers.current.filter { $0.step == name && self.fate(of: $0) == .held }
        guard !held.isEmpty, state.outcome == nil else { return false }
        note(what, who)
        for job in held { record(ProcessEvent(.released, job, text: fate.rawValue)) }
        clearStuck()
        return true
    }

    private func ensureOpen(_ step: StepDefinition, _ verb: String) throws(ProcessRefusal) {
        let status = state[Job(step.name)].status
        if let ended = endedStatus ?? (state.status == .queued ? .queued : nil) {
            throw refusal("cannot \(verb) step \(step.name): the process is \(ended.rawValue)")
        }
        guard [.pending, .running, .resting, .failed].contains(status) else {
            throw refusal("cannot \(verb) step \(step.name): it is \(status.rawValue)")
        }
        if state.ending != nil, !step.isFinally {
            throw refusal("cannot \(verb) step \(step.name): only the steps of finally are left")
        }
        if status == .failed, state.outcome == nil, isTolerated(step) {
            throw refusal("cannot \(verb) step \(step.name): it has failed, and the process has continued without it")
        }
    }

    /// For a step that is being compensated, both commands mean that this was done by hand.
    private mutating func markUndone(
        _ step: StepDefinition,
        _ who: String,
        _ verb: String
    ) throws(ProcessRefusal)
        -> Bool
    {
        let jobs = state.jobs(of: step.name) + state.formers.current.filter { $0.step == step.name }
        var found = jobs.filter { [.undoing, .undoResting].contains(state[$0].status) }
        // An operator who deals with a step does not mean a compensation that is going well beside it.
        if state.outcome == nil, state.status == .stuck || (try? ensureOpen(step, verb)) != nil {
            found.removeAll { state[$0].undoTries < Self.maxUndoFailures }
        }
        guard !found.isEmpty else {
            guard state.outcome != nil, !jobs.contains(where: { state[$0].status == .running }) else { return false }
            throw refusal("step \(step.name) is not being compensated. It is \(state[Job(step.name)].status.rawValue)")
        }
        note("\(verb) the compensation of \(step.name)", who)
        for job in found { markUndone(job) }
        return true
    }

    /// Stops waiting for the step's tasks and subprocesses. The caller decides what happens to them.
    mutating func leave(_ step: StepDefinition) {
        guard step.isCall else { return }
        for job in state.jobs(of: step.name) {
            let known = state[job]
            if known.status == .running {
                stopCall(of: job)
                record(ProcessEvent(.lapsed, job, call: known.call, text: "abandoned by an operator"))
            } else if known.status == .resting, job.item != nil {
                record(ProcessEvent(.failed, job, text: known.error, type: known.errorType))
            }
        }
    }

    mutating func note(_ what: String, _ who: String) { record(ProcessEvent(.noted, text: "\(what) by \(who)")) }
}
