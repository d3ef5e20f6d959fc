import CeleryProtocol
import OrderedCollections

/// Effects outside the steps' current results: attempts in doubt, late successes and earlier rounds.
extension ProcessMachine {
    /// Whether something must be compensated or decided before the process may end.
    var hasOpenFormers: Bool { state.formers.hasCurrent { $0.fate != .kept } }

    // MARK: Late reports

    /// Handles the success of a call that the process had stopped waiting for.
    ///
    /// The success becomes the job's result if that is still possible. Otherwise it becomes a former job, which may
    /// have to be compensated.
    mutating func succeededLate(_ call: Int, _ result: CeleryValue) {
        guard let attempt = state.unsettled[call], let step = definition[attempt.job.step] else { return }
        let job = attempt.job
        if isStillWanted(call, attempt, of: step) {
            let wasFailed = state[job].status == .failed
            record(ProcessEvent(.late, job, call: call))
            // The compensation of a subprocess goes to the job's last call.
            if state[job].call != call { record(ProcessEvent(.began, job, call: call)) }
            succeed(job, result)
            if wasFailed, job.item == nil { clearStuck() }
            return
        }

        guard step.canBeUndone else {
            record(ProcessEvent(.late, job, call: call, value: result))
            guard ![.done, .running].contains(state[job].status) else { return }
            return emit(.alert("step \(job) succeeded after it had been counted as failed, and it has no undo"))
        }

        if state.status.isOver { record(ProcessEvent(.reopened)) }
        record(ProcessEvent(.late, Job(job.step, item: job.item, former: nextCall), call: call, value: result))
        // A compensation that could not be computed without a result is replaced by this one.
        if state[job].call == call, state[job].status == .undoResting, step.undo != nil,
            (try? undoTask(of: job, call: 0)) == nil
        {
            markUndone(job)
        }
    }

    /// Whether a late success can be the job's result, which spares another attempt.
    private func isStillWanted(_ call: Int, _ attempt: UnsettledCall, of step: StepDefinition) -> Bool {
        let job = state[attempt.job]
        let isRunningForward = state.outcome == nil && state.reopenedFrom == nil && !state.status.isOver
        let isInCurrentPhase = step.isFinally == (state.ending != nil)
        let isCurrentAttempt = attempt.pins == nil && call > job.writtenOff
        guard isRunningForward, isInCurrentPhase, isCurrentAttempt else { return false }
        // A compensation that is under way might undo this success as well.
        guard !isCompensatingFormer(of: attempt.job) else { return false }

        switch state[Job(step.name)].status {
        case .running, .resting: break
        case .failed where !isTolerated(step): break
        default: return false
        }
        let blocksProcess = job.status == .failed && state.status == .stuck && !step.isOptional
        return job.status == .resting || blocksProcess
    }

    /// Whether an earlier attempt of the job is being compensated, or is about to be.
    func isCompensatingFormer(of job: Job) -> Bool {
        state.formers.hasCurrent { $0.job == job && $0.fate == .unwanted }
    }

    /// Handles the definite failure of a call that was in doubt.
    mutating func failedLate(_ call: Int) {
        guard let attempt = state.unsettled[call], attempt.isInDoubt else { return }
        record(ProcessEvent(.dismissed, attempt.job, call: call))
        guard let step = definition[attempt.job.step], step.isProcess else { return }

        // The subprocess has compensated itself. If it never started, it cannot reply to a request to do so.
        for job in [attempt.job] + state.formers.current {
            let jobState = state[job]
            let awaitsSubprocess = jobState.status == .undoing && (step.undo == nil || jobState.isHalfUndone)
            if jobState.call == call, awaitsSubprocess { markUndone(job) }
        }
    }

    // MARK: Keeping what a compensation needs

    /// Records the values that the compensations of these steps refer to, before those values change.
    mutating func pin(_ names: [String]) {
        let chosen = Set(names)
        let formerJobs = state.formers.current.filter { chosen.contains($0.step) }
        for job in names.flatMap(state.jobs) + formerJobs {
            let jobState = state[job]
            guard jobState.pins == nil, jobState.needsUndoing || jobState.status == .running, hasEffect(job) else {
                continue
            }
            record(ProcessEvent(.pinned, job, value: .map(undoValues(of: job))))
        }
        for (call, attempt) in state.unsettled.all where attempt.pins == nil && chosen.contains(attempt.job.step) {
            record(ProcessEvent(.pinned, attempt.job, call: call, value: .map(undoValues(of: attempt.job))))
        }
    }

    /// Whether the job can have an effect to compensate. In a step with `each`, only the items can.
    private func hasEffect(_ job: Job) -> Bool {
        guard let step = definition[job.step], step.canBeUndone else { return false }
        return (step.each == nil) == (job.item == nil)
    }

    /// Makes former jobs of those that may have taken effect, so that the jobs themselves can start again.
    mutating func retire(_ jobs: [Job], as fate: FormerJob.Fate) {
        for job in jobs where state[job].needsUndoing && hasEffect(job) {
            record(ProcessEvent(.retired, Job(job.step, item: job.item, former: nextCall), text: fate.rawValue))
        }
    }

    /// Compensates at once those of the jobs that are in doubt, because the process continues without their effect.
    mutating func writeOff(_ jobs: [Job]) { retire(jobs.filter { state[$0].isDoubtful }, as: .unwanted) }

    // MARK: Former jobs while the process is not being compensated

    /// Decides about late successes, and compensates the former jobs that are not wanted.
    mutating func advanceFormers() {
        guard hasOpenFormers else { return }
        for job in state.formers.current {
            if fate(of: job) == .undecided { decideFate(job) }
            switch fate(of: job) {
            case .unwanted: sendUndo(job)
            case .held where state.status != .stuck: markStuck(explanation(ofHeld: job))
            default: break
            }
        }
    }

    /// The fate of a former job, or nil for any other job.
    func fate(of job: Job) -> FormerJob.Fate? { job.former.flatMap { state.formers[$0]?.fate } }

    /// Decides about a late success, once no attempt of its job is running.
    private mutating func decideFate(_ late: Job) {
        let current = Job(late.step, item: late.item)
        guard let step = definition[late.step], state[current].status != .running else { return }
        var wanted = state[current].status == .done ? [current] : []
        wanted += state.formers.all.filter { $0.step == late.step && $0.item == late.item && fate(of: $0) == .kept }
        // An operator who resolves a step may have seen this very success.
        let isResolved = [current, Job(late.step)].contains { state[$0].status == .done && state[$0].isManual }
        let isAlike = isResolved || wanted.contains { isCompensatedAlike($0, late) }
        let hasSameKey = wanted.contains { state[$0].firstCall == state[late].firstCall }

        if step.isIdempotent, isAlike || hasSameKey {
            record(ProcessEvent(.dismissed, late))
        } else if isAlike, definition.language == .first {
            // Such a definition cannot say `idempotent`, and its processes never waited for an operator here.
            record(ProcessEvent(.released, late, text: FormerJob.Fate.kept.rawValue))
            emit(.alert("step \(current) succeeded twice. Check whether it took effect twice"))
        } else if isAlike {
            record(ProcessEvent(.held, late))
            markStuck(explanation(ofHeld: late))
        } else {
            record(ProcessEvent(.released, late, text: FormerJob.Fate.unwanted.rawValue))
        }
    }

    /// Whether the `undo` task would get the same arguments for both jobs, and so could not tell them apart.
    private func isCompensatedAlike(_ one: Job, _ other: Job) -> Bool {
        guard definition[one.step]?.undo != nil else { return false }
        guard let first = try? undoTask(of: one, call: 0), let second = try? undoTask(of: other, call: 0) else {
            return true
        }
        return first.args == second.args && first.kwargs == second.kwargs
    }

    /// Why a second success needs an operator, and what the operator can do.
    func explanation(ofHeld job: Job) -> String {
        """
        step \(Job(job.step, item: job.item)) succeeded twice, and its undo cannot tell the two apart. \
        Use `chard process undo ID \(job.step)` to compensate one of them, or `skip` to keep both
        """
    }
}
