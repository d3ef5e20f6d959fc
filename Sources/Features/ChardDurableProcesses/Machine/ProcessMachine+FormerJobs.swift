import CeleryProtocol
import OrderedCollections

/// Effects outside the steps' current results: attempts in doubt, late successes and earlier rounds.
extension ProcessMachine {
    /// Whether a former job must be compensated or decided before the process may end.
    var hasPendingFormerJobs: Bool { state.formerJobs.hasActive { $0.fate != .kept } }

    /// Whether an earlier attempt of the job is being compensated, or is about to be.
    func isCompensatingFormerJob(of job: Job) -> Bool {
        state.formerJobs.hasActive { $0.job == job && $0.fate == .unwanted }
    }

    // MARK: Keeping what a compensation needs

    /// Records the values that the compensations of these steps refer to, before those values change.
    mutating func pin(_ names: [String]) {
        let chosen = Set(names)
        let formerJobs = state.formerJobs.activeKeys.filter { chosen.contains($0.step) }
        for job in names.flatMap(state.jobs) + formerJobs {
            let jobState = state[job]
            let mayBeCompensated = jobState.needsUndoing || jobState.status == .running
            guard jobState.pins == nil, mayBeCompensated, hasEffect(job) else { continue }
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
    mutating func compensateDoubts(of jobs: [Job]) { retire(jobs.filter { state[$0].isDoubtful }, as: .unwanted) }

    // MARK: Former jobs while the process is not being compensated

    /// Decides about late successes, and compensates the former jobs that are not wanted.
    mutating func advanceFormerJobs() {
        guard hasPendingFormerJobs else { return }
        for job in state.formerJobs.activeKeys {
            if fate(of: job) == .undecided { decideFate(of: job) }
            switch fate(of: job) {
            case .unwanted: sendUndo(job)
            case .held where state.status != .stuck: markStuck(explanation(ofHeld: job))
            default: break
            }
        }
    }

    /// The fate of a former job, or nil for any other job.
    func fate(of job: Job) -> FormerJob.Fate? { job.former.flatMap { state.formerJobs[$0]?.fate } }

    /// Decides about a late success, once no attempt of its job is running.
    private mutating func decideFate(of late: Job) {
        let current = Job(late.step, item: late.item)
        guard let step = definition[late.step], state[current].status != .running else { return }

        let wanted = wantedSuccesses(of: current)
        // An operator who resolves a step may have seen this very success.
        let isIndistinguishable =
            isResolvedByOperator(current) || wanted.contains { hasSameUndoArguments($0, as: late) }
        let hasSameIdempotencyKey = wanted.contains { state[$0].firstCall == state[late].firstCall }

        if step.isIdempotent, isIndistinguishable || hasSameIdempotencyKey {
            record(ProcessEvent(.dismissed, late))
        } else if isIndistinguishable, definition.language == .first {
            // Such a definition cannot say `idempotent`, and its processes never waited for an operator here.
            record(ProcessEvent(.released, late, text: FormerJob.Fate.kept.rawValue))
            emit(.alert("step \(current) succeeded twice. Check whether it took effect twice"))
        } else if isIndistinguishable {
            record(ProcessEvent(.held, late))
            markStuck(explanation(ofHeld: late))
        } else {
            record(ProcessEvent(.released, late, text: FormerJob.Fate.unwanted.rawValue))
        }
    }

    /// The successes of a job that are to stay in effect: its own, and those of its kept former jobs.
    private func wantedSuccesses(of job: Job) -> [Job] {
        let kept = state.formerJobs.keys.filter { $0.step == job.step && $0.item == job.item && fate(of: $0) == .kept }
        return state[job].status == .done ? [job] + kept : kept
    }

    /// Whether an operator has given the result of the job, or of its whole step.
    private func isResolvedByOperator(_ job: Job) -> Bool {
        [job, Job(job.step)].contains { state[$0].status == .done && state[$0].isManual }
    }

    /// Whether the `undo` task would get the same arguments for both jobs, and so could not tell them apart.
    /// Arguments that cannot be computed count as the same.
    private func hasSameUndoArguments(_ one: Job, as other: Job) -> Bool {
        guard definition[one.step]?.undo != nil else { return false }
        guard let first = previewUndoTask(of: one), let second = previewUndoTask(of: other) else { return true }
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
