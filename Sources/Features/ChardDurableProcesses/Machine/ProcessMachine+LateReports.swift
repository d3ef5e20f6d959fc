import CeleryProtocol
import OrderedCollections

/// Reports about calls that the process had stopped waiting for.
extension ProcessMachine {
    /// Handles the success of a call that the process had stopped waiting for.
    ///
    /// The success becomes the job's result if that is still possible. Otherwise it becomes a former job, which may
    /// have to be compensated.
    mutating func succeededLate(_ call: Int, _ result: CeleryValue) {
        guard let attempt = state.unsettled[call], let step = definition[attempt.job.step] else { return }
        if isStillWanted(attempt, call: call, of: step) {
            adoptLateSuccess(of: attempt.job, call: call, result: result)
        } else if step.canBeUndone {
            addFormerJob(forLateSuccessOf: attempt.job, in: step, call: call, result: result)
        } else {
            recordIrreversibleSuccess(of: attempt.job, call: call, result: result)
        }
    }

    /// Makes a late success the job's result.
    private mutating func adoptLateSuccess(of job: Job, call: Int, result: CeleryValue) {
        let wasFailed = state[job].status == .failed
        record(ProcessEvent(.late, job, call: call))
        // The compensation of a subprocess goes to the job's last call.
        if state[job].call != call { record(ProcessEvent(.began, job, call: call)) }
        succeed(job, result)
        if wasFailed, job.item == nil { clearStuck() }
    }

    /// Keeps a late success as a former job, and reopens a process that has ended.
    private mutating func addFormerJob(
        forLateSuccessOf job: Job,
        in step: StepDefinition,
        call: Int,
        result: CeleryValue
    ) {
        if state.status.isOver { record(ProcessEvent(.reopened)) }
        record(ProcessEvent(.late, Job(job.step, item: job.item, former: nextCall), call: call, value: result))

        // A compensation that could not be computed without a result is replaced by that of the former job.
        guard state[job].call == call, state[job].status == .undoResting, step.undo != nil else { return }
        if previewUndoTask(of: job) == nil { markUndone(job) }
    }

    /// Records a late success that cannot be compensated, and raises an alert if the job counts as failed.
    private mutating func recordIrreversibleSuccess(of job: Job, call: Int, result: CeleryValue) {
        record(ProcessEvent(.late, job, call: call, value: result))
        guard state[job].status != .done, state[job].status != .running else { return }
        emit(.alert("step \(job) succeeded after it had been counted as failed, and it has no undo"))
    }

    /// Whether a late success can be the job's result, which spares another attempt.
    private func isStillWanted(_ attempt: UnsettledCall, call: Int, of step: StepDefinition) -> Bool {
        let job = state[attempt.job]
        let isCurrentAttempt = attempt.pins == nil && call > job.lastSupersededCall
        guard isCurrentAttempt, isAwaitingOutcome(of: step) else { return false }
        // A compensation that is under way might undo this success as well.
        guard !isCompensatingFormerJob(of: attempt.job) else { return false }

        let blocksProcess = job.status == .failed && state.status == .stuck && !step.isOptional
        return job.status == .resting || blocksProcess
    }

    /// Whether the process runs forward, and has not continued past the step.
    private func isAwaitingOutcome(of step: StepDefinition) -> Bool {
        let isRunningForward = !state.isBeingCompensated && !state.isReopened && !state.status.isOver
        guard isRunningForward, step.isFinally == state.isInFinally else { return false }
        switch state[Job(step.name)].status {
        case .running, .resting: return true
        case .failed: return !isTolerated(step)
        default: return false
        }
    }

    /// Handles the definite failure of a call that was in doubt.
    mutating func failedLate(_ call: Int) {
        guard let attempt = state.unsettled[call], attempt.isInDoubt else { return }
        record(ProcessEvent(.dismissed, attempt.job, call: call))
        guard let step = definition[attempt.job.step], step.isProcess else { return }

        // The subprocess has compensated itself. If it never started, it cannot reply to a request to do so.
        for job in [attempt.job] + state.formerJobs.activeKeys {
            let jobState = state[job]
            let awaitsSubprocess = jobState.status == .undoing && (step.undo == nil || jobState.isHalfUndone)
            if jobState.call == call, awaitsSubprocess { markUndone(job) }
        }
    }

}
