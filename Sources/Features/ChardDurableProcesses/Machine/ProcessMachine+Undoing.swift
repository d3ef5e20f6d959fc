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
        // A call that still runs may need compensation, and would then come before all others.
        guard !endWaitingJobs() else { return }
        guard let job = nextToCompensate() else {
            return conclude(state.outcome ?? .failed, reason: state.cause ?? state.reason)
        }
        sendUndo(job)
    }

    /// Begins an attempt to compensate a job, if one is due.
    mutating func sendUndo(_ job: Job) {
        let jobState = state[job]
        guard let step = definition[job.step], jobState.status != .undoing else { return }
        guard jobState.status != .undoResting || jobState.due ?? 0 <= now else { return }

        let call = nextCall
        guard step.undo != nil, !jobState.isHalfUndone else {
            record(ProcessEvent(.undoBegan, job, call: call))
            // A subprocess that failed has compensated itself, or never started.
            guard jobState.call > 0, state.unsettled[jobState.call]?.isInDoubt != false else { return markUndone(job) }
            return emit(.undo(startedBy: jobState.call, call: call))
        }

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
        let current = state.outcome == nil ? nil : nextToCompensate()
        let jobs = state.formers.current + [current].compactMap(\.self)
        return jobs.first { state[$0].lapsedUndos.contains(call) }
    }

    /// Handles a successful compensation. After the `undo` task of a subprocess, the subprocess itself is still to be
    /// compensated.
    mutating func undoSucceeded(_ job: Job, by call: Int) {
        // Another attempt could undo what an operator's retry does later.
        for other in state[job].lapsedUndos + [state[job].awaitedCall].compactMap(\.self) where other != call {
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

    /// Ends the jobs that only wait.
    ///
    /// - Returns: Whether tasks or subprocesses still run.
    private mutating func endWaitingJobs() -> Bool {
        var isRunning = false
        for step in definition.steps {
            guard let job = state.steps[step.name]?.job else { continue }
            let delayedItems = state.steps[step.name]?.items.search { $0.resting > 0 } ?? []
            var delayedJobs = delayedItems.map { Job(step.name, item: $0) }
            if job.status == .resting { delayedJobs.append(Job(step.name)) }
            for delayed in delayedJobs {
                record(ProcessEvent(.failed, delayed, text: state[delayed].error, type: state[delayed].errorType))
            }

            let runningItems = state.steps[step.name]?.items.summary.running ?? 0
            let hasRunningCall = job.status == .running && step.isCall && step.each == nil
            let awaitsNextRound = job.status == .pending && job.due != nil
            if runningItems > 0 || hasRunningCall {
                isRunning = true
            } else if job.status == .running || awaitsNextRound {
                record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
            }
        }
        return isRunning
    }

    /// The job to compensate next, which is normally the one that ended last.
    private func nextToCompensate() -> Job? {
        var jobs = state.formers.current + [state.formers.lastDormant].compactMap(\.self)
        for step in definition.steps where step.canBeUndone {
            guard let stepState = state.steps[step.name] else { continue }
            let topRank = stepState.items.summary.topRank
            if topRank >= 0 {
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
        let isEnding = state.outcome != nil || state.ending != nil || (state.reopenedFrom ?? .completed) != .completed
        if !isEnding { undoForParent() }
    }

    mutating func undoForParent() {
        beginUndoing(.undone, "its parent process \(state.parent?.process ?? "") is being compensated")
    }
}
