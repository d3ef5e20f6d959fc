import CeleryProtocol
import OrderedCollections

/// How an attempt ends: it succeeds, fails or is abandoned.
extension ProcessMachine {
    /// Handles the report that a task, a subprocess or a compensation has succeeded.
    mutating func succeeded(_ call: Int, _ result: CeleryValue) {
        guard let job = state.job(ofCall: call) ?? job(ofLapsedUndo: call) else { return succeededLate(call, result) }
        if state[job].status == .running {
            succeed(job, result)
        } else {
            undoSucceeded(job, by: call)
        }
    }

    /// Handles the report that a task, a subprocess or a compensation has failed.
    mutating func failed(_ call: Int, _ error: String, type: ErrorType?, inDoubt: Bool) {
        guard let job = state.job(ofCall: call) else {
            if !inDoubt { failedLate(call) }
            return
        }
        if state[job].status == .undoing { return undoFailed(job, error) }
        fail(job, error, type: type, isDoubtful: inDoubt)
    }

    /// Ends a job successfully, and begins the next round if its loop is not over.
    ///
    /// - Parameters:
    ///   - note: A remark that is stored as the job's `error`, although the job is done.
    ///   - request: The ID of the signal that ends it.
    mutating func succeed(_ job: Job, _ result: CeleryValue, note: String? = nil, request: String? = nil) {
        var event = ProcessEvent(.ended, job, text: note, value: result.isNull ? nil : result)
        event.request = request
        record(event)
        guard job.item == nil, let step = definition[job.step] else { return }
        decideRace(for: step)
        if !state.isBeingCompensated, !state[job].isManual { endRound(of: step) }
    }

    /// Ends an attempt with an error, and schedules a retry if the step allows one.
    ///
    /// - Parameters:
    ///   - isFinal: Whether another attempt cannot help.
    ///   - isDoubtful: Whether the attempt may have taken effect.
    mutating func fail(_ job: Job, _ error: String, type: ErrorType?, isFinal: Bool = false, isDoubtful: Bool = false) {
        guard let step = definition[job.step] else { return }
        let jobState = state[job]
        let isRetried = !isFinal && allowsRetry(of: step, after: type, tries: jobState.tries)
        // A step with `each` makes no call of its own.
        let endsCall = jobState.status == .running && step.isCall && (step.each == nil || job.item != nil)
        record(
            ProcessEvent(
                isDoubtful ? .lapsed : .failed,
                job,
                call: endsCall ? jobState.call : nil,
                until: isRetried ? retryTime(afterAttempts: jobState.tries, firstDelay: step.backoff) : nil,
                text: error,
                type: type
            )
        )
        if !isRetried, !state.isBeingCompensated { handleFinalFailure(of: job, in: step) }
    }

    /// Whether a job gets another attempt after `tries` attempts, of which the last failed with an error of this type.
    private func allowsRetry(of step: StepDefinition, after type: ErrorType?, tries: Int) -> Bool {
        if let type, type.preventsRetries { return false }
        if step.noRetry.contains(where: { ErrorType.matches(type, $0) }) { return false }
        return !state.isBeingCompensated && tries <= step.retries
    }

    /// Decides the job's race, and compensates its attempts in doubt if the process continues without it.
    private mutating func handleFinalFailure(of job: Job, in step: StepDefinition) {
        if job.item != nil {
            if step.isOptional { compensateDoubts(of: [job]) }
        } else {
            decideRace(for: step)
            if isTolerated(step) { compensateDoubts(of: state.jobs(of: step.name)) }
        }
    }

    /// Stops waiting for a task or subprocess, which leaves it in doubt.
    mutating func abandon(_ job: Job, _ error: String, type: ErrorType? = nil, isFinal: Bool = true) {
        stopCall(of: job)
        fail(job, error, type: type, isFinal: isFinal, isDoubtful: true)
    }

    /// Cancels a job's subprocess, or revokes its task.
    mutating func stopCall(of job: Job) {
        let call = state[job].call
        if let step = definition[job.step], step.isProcess {
            emit(.cancel(call: call))
        } else {
            emit(.revoke(call: call))
        }
    }

}
