import CeleryProtocol
import OrderedCollections

/// Compensation: finished steps are compensated one at a time, in reverse order.
extension ProcessMachine {
    /// Failed attempts of a compensation before the process is stuck.
    static let maxUndoFailures = 5
    /// The milliseconds before the first retry of a compensation.
    private static let firstUndoDelay = 1000

    /// Begins compensating the process, and cancels its running subprocesses. `outcome` is its status afterwards.
    mutating func beginUndoing(_ outcome: ProcessState.Status, _ reason: String, type: ErrorType? = nil) {
        record(ProcessEvent(.undoing, text: reason, type: type, status: outcome))
        for step in definition.steps where step.isProcess {
            for job in state.jobs(of: step.name) where state[job].status == .running {
                stopCall(of: job)
            }
        }
    }

    /// Compensates the next job, or concludes the process if none is left.
    mutating func advanceUndoing() {
        endWaitingJobs()
        // A call that still runs may need compensation, and would then come before all others.
        guard !hasRunningCalls else { return }
        guard let job = nextToCompensate() else {
            return conclude(state.outcome ?? .failed, reason: state.cause ?? state.reason)
        }
        sendUndo(job)
    }

    /// Begins an attempt to compensate a job, if one is due.
    mutating func sendUndo(_ job: Job) {
        let jobState = state[job]
        guard let step = definition[job.step], jobState.status != .undoing else { return }
        if jobState.status == .undoResting, jobState.isDelayed(at: now) { return }

        if step.undo != nil, !jobState.isHalfUndone {
            sendUndoTask(of: job, in: step)
        } else {
            undoSubprocess(of: job, startedBy: jobState.call)
        }
    }

    /// Asks a job's subprocess to compensate itself. `startCall` is 0 if the job has made no call.
    private mutating func undoSubprocess(of job: Job, startedBy startCall: Int) {
        let call = nextCall
        record(ProcessEvent(.undoBegan, job, call: call))
        // A subprocess that failed has compensated itself, or never started.
        guard startCall > 0, !hasDefinitelyFailed(call: startCall) else { return markUndone(job) }
        emit(.undo(startedBy: startCall, call: call))
    }

    private func hasDefinitelyFailed(call: Int) -> Bool {
        guard let attempt = state.unsettled[call] else { return false }
        return !attempt.isInDoubt
    }

    /// Sends the `undo` task of a job. The attempt fails at once if its arguments cannot be computed.
    private mutating func sendUndoTask(of job: Job, in step: StepDefinition) {
        let call = nextCall
        do throws(TemplateError) {
            let task = try undoTask(of: job, call: call)
            record(ProcessEvent(.undoBegan, job, call: call, until: step.within.map { now + $0 }))
            if let task { emit(.task(task)) }
        } catch {
            record(ProcessEvent(.undoBegan, job, call: call))
            undoFailed(job, error.description)
        }
    }

    /// The job whose compensation timed out in this call. A compensation that is slower than its timeout, or waits in a
    /// long queue, still counts.
    func job(ofLapsedUndo call: Int) -> Job? {
        var jobs = state.formerJobs.activeKeys
        if state.isBeingCompensated, let next = nextToCompensate() { jobs.append(next) }
        return jobs.first { state[$0].lapsedUndos.contains(call) }
    }

    /// Handles a successful compensation. After the `undo` task of a subprocess, the subprocess itself is still to be
    /// compensated.
    mutating func undoSucceeded(_ job: Job, by call: Int) {
        // Another attempt could undo what an operator's retry does later.
        var openCalls = state[job].lapsedUndos
        if let awaited = state[job].awaitedCall { openCalls.append(awaited) }
        for other in openCalls where other != call {
            emit(.revoke(call: other))
        }
        guard let step = definition[job.step], step.isProcess, step.undo != nil, !state[job].isHalfUndone else {
            return markUndone(job)
        }
        record(ProcessEvent(.undoHalved, job))
    }

    /// Records that a job is compensated, and continues a process that was stuck on it.
    mutating func markUndone(_ job: Job) {
        let wasStuck = state[job].undoTries >= Self.maxUndoFailures || state[job].isHalfUndone
        record(ProcessEvent(.undone, job))
        if wasStuck { clearStuck() }
    }

    /// Schedules the next attempt of a compensation. `call` is given if the attempt timed out, and so may still
    /// succeed.
    mutating func undoFailed(_ job: Job, _ error: String, lapsed call: Int? = nil) {
        let tries = state[job].undoTries
        let nextAttempt = retryTime(afterAttempts: tries, firstDelay: Self.firstUndoDelay)
        record(ProcessEvent(.undoFailed, job, call: call, until: nextAttempt, text: error))
        // The compensation is still retried while the process is stuck, eventually once an hour.
        if tries == Self.maxUndoFailures { markStuck("cannot compensate \(job): \(error)") }
    }

    /// Whether a task or a subprocess of any step still runs.
    private var hasRunningCalls: Bool { definition.steps.contains(where: hasRunningCall) }

    private func hasRunningCall(_ step: StepDefinition) -> Bool {
        guard let stepState = state.steps[step.name] else { return false }
        if stepState.items.summary.running > 0 { return true }
        return stepState.job.status == .running && step.isCall && step.each == nil
    }

    /// Ends the jobs that only wait: for a retry, for their next round, or for a decision, a timer or a signal.
    private mutating func endWaitingJobs() {
        for step in definition.steps {
            guard let job = state.steps[step.name]?.job else { continue }
            cancelRetries(of: step)

            let awaitsNextRound = job.status == .pending && job.due != nil
            guard job.status == .running || awaitsNextRound, !hasRunningCall(step) else { continue }
            record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
        }
    }

    /// Makes the last failure final for a step, and for each of its items, that waits for a retry.
    private mutating func cancelRetries(of step: StepDefinition) {
        let restingItems = state.steps[step.name]?.items.search { $0.resting > 0 } ?? []
        var jobs = restingItems.map { Job(step.name, item: $0) }
        if state[Job(step.name)].status == .resting { jobs.append(Job(step.name)) }
        for job in jobs {
            record(ProcessEvent(.failed, job, text: state[job].error, type: state[job].errorType))
        }
    }

    /// The job to compensate next, which is normally the one that ended last.
    private func nextToCompensate() -> Job? {
        var jobs = state.formerJobs.activeKeys
        if let dormant = state.formerJobs.lastDormant { jobs.append(dormant) }
        for step in definition.steps where step.canBeUndone {
            guard let stepState = state.steps[step.name] else { continue }
            let topRank = stepState.items.summary.topRank
            let hasItemToCompensate = topRank >= 0
            if hasItemToCompensate {
                jobs += stepState.items.search(limit: 1) { $0.topRank == topRank }.map { Job(step.name, item: $0) }
            } else if stepState.items.isEmpty, step.each == nil, stepState.job.needsUndoing {
                jobs.append(Job(step.name))
            }
        }
        // A compensation that has begun is finished first, even if a late success has arrived since.
        return jobs.first { state[$0].status == .undoing || !state[$0].lapsedUndos.isEmpty }
            ?? jobs.max { state[$0].rank < state[$1].rank }
    }

    /// Handles the parent's request to compensate this process. The end is reported to `call`.
    mutating func undo(_ call: Int) {
        guard state.parent != nil else { return }
        record(ProcessEvent(.claimed, call: call))
        if state.status.isOver, state.status != .completed { return reportCompensated() }

        // A process that is already ending reports to its parent when it has ended.
        let isReopenedAfterFailure = state.isReopened && state.reopenedFrom != .completed
        let isEnding = state.isBeingCompensated || state.isInFinally || isReopenedAfterFailure
        if !isEnding { undoForParent() }
    }

    mutating func undoForParent() {
        beginUndoing(.undone, "its parent process \(state.parent?.process ?? "") is being compensated")
    }
}
