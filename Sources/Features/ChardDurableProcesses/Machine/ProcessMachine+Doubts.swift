import CeleryProtocol
import OrderedCollections

/// Effects outside the steps' current results: attempts in doubt, late successes and earlier rounds.
extension ProcessMachine {
    /// Whether something must be compensated or decided before the process may end.
    var hasOpenFormers: Bool { state.formers.hasCurrent { $0.fate != .kept } }

    // MARK: Late reports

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
            return cause(.alert("step \(job) succeeded after it had been counted as failed, and it has no undo"))
        }
        if state.status.isOver { record(ProcessEvent(.reopened)) }
        record(ProcessEvent(.late, Job(job.step, item: job.item, former: nextCall), call: call, value: result))
        // A compensation that could not be computed without a result is replaced by this one.
        if state[job].call == call, state[job].status == .undoResting, step.undo != nil,
            (try? undoOrder(of: job, 0)) == nil
        {
            markUndone(job)
        }
    }

    /// Whether a late success can be the job's result, which spares another attempt.
    private func isStillWanted(_ call: Int, _ attempt: UnsettledCall, of step: StepDefinition) -> Bool {
        let job = state[attempt.job]
        guard attempt.pins == nil, call > job.writtenOff, state.outcome == nil, state.reopenedFrom == nil,
            step.isFinally == (state.ending != nil), !state.status.isOver,
            // A compensation that is under way might undo this success as well.
            !state.formers.hasCurrent(where: { $0.job == attempt.job && $0.fate == .unwanted })
        else { return false }
        let whole = state[Job(step.name)].status
        guard whole == .running || whole == .resting || whole == .failed && !isTolerated(step) else { return false }
        return job.status == .resting || job.status == .failed && state.status == .stuck && !step.isOptional
    }

    mutating func failedLate(_ call: Int) {
        guard let attempt = state.unsettled[call], attempt.isInDoubt else { return }
        record(ProcessEvent(.dismissed, attempt.job, call: call))
        guard let step = definition[attempt.job.step], step.isProcess else { return }
        // The subprocess has compensated itself. If it never started, it cannot answer the request for that.
        for job in [attempt.job] + state.formers.current
        where state[job].call == call && state[job].status == .undoing && (step.undo == nil || state[job].isHalfUndone)
        {
            markUndone(job)
        }
    }

    // MARK: Keeping what a compensation needs

    /// Records the values that the compensations of these steps refer to, before those values change.
    mutating func pin(_ names: [String]) {
        let chosen = Set(names)
        for job in names.flatMap(state.jobs) + state.formers.current.filter({ chosen.contains($0.step) }) {
            let known = state[job]
            guard known.pins == nil, known.needsUndoing || known.status == .running, hasEffect(job) else { continue }
            record(ProcessEvent(.pinned, job, value: .map(undoValues(of: job))))
        }
        for (call, attempt) in state.unsettled.all where attempt.pins == nil && chosen.contains(attempt.job.step) {
            record(ProcessEvent(.pinned, attempt.job, call: call, value: .map(undoValues(of: attempt.job))))
        }
    }

    private func hasEffect(_ job: Job) -> Bool {
        definition[job.step].map { $0.canBeUndone && ($0.each == nil) == (job.item == nil) } ?? false
    }

    /// Makes former jobs of those that may have taken effect, so that the jobs themselves can start again.
    mutating func retire(_ jobs: [Job], as fate: FormerJob.Fate) {
        for job in jobs where state[job].needsUndoing && hasEffect(job) {
            record(ProcessEvent(.retired, Job(job.step, item: job.item, former: nextCall), text: fate.rawValue))
        }
    }

    /// Compensates at once those of the jobs that are in doubt, because the process continues without their effect.
    mutating func writeOff(_ jobs: [Job]) { retire(jobs.filter { state[$0].isDoubtful }, as: .unwanted) }

    // MARK: Compensating them while the process is not being compensated

    mutating func advanceFormers() {
        guard hasOpenFormers else { return }
        for job in state.formers.current {
            if fate(of: job) == .undecided { judge(job) }
            switch fate(of: job) {
            case .unwanted: sendUndo(job)
            case .held where state.status != .stuck: getStuck(explanation(ofHeld: job))
            default: break
            }
        }
    }

    func fate(of job: Job) -> FormerJob.Fate? { job.former.flatMap { state.formers[$0]?.fate } }

    /// Decides about a late success, once no attempt of its job is running.
    private mutating func judge(_ late: Job) {
        let current = Job(late.step, item: late.item)
        guard let step = definition[late.step], state[current].status != .running else { return }
        let wanted =
            (state[current].status == .done ? [current] : [])
            + state.formers.all.filter { $0.step == late.step && $0.item == late.item && fate(of: $0) == .kept }
        // An operator who resolves a step may have seen this very success.
        let isResolved = [current, Job(late.step)].contains { state[$0].status == .done && state[$0].isManual }
        let isAlike = isResolved || wanted.contains { isCompensatedAlike($0, late) }
        if step.isIdempotent, isAlike || wanted.contains(where: { state[$0].firstCall == state[late].firstCall }) {
            record(ProcessEvent(.dismissed, late))
        } else if isAlike, definition.language == .first {
            // Such a definition cannot say `idempotent`, and its processes never waited for an operator here.
            record(ProcessEvent(.released, late, text: FormerJob.Fate.kept.rawValue))
            cause(.alert("step \(current) succeeded twice. Check whether it took effect twice"))
        } else if isAlike {
            record(ProcessEvent(.held, late))
            getStuck(explanation(ofHeld: late))
        } else {
            record(ProcessEvent(.released, late, text: FormerJob.Fate.unwanted.rawValue))
        }
    }

    /// Whether the `undo` task could not tell the two apart.
    private func isCompensatedAlike(_ one: Job, _ other: Job) -> Bool {
        guard definition[one.step]?.undo != nil else { return false }
        guard let first = try? undoOrder(of: one, 0), let second = try? undoOrder(of: other, 0) else { return true }
        return first.args == second.args && first.kwargs == second.kwargs
    }

    func explanation(ofHeld job: Job) -> String {
        """
        step \(Job(job.step, item: job.item)) succeeded twice, and its undo cannot tell the two apart. \
        Use `chard process undo ID \(job.step)` to compensate one of them, or `skip` to keep both
        """
    }
}
