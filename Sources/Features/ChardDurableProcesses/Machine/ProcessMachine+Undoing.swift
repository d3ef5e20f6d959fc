import CeleryProtocol
import OrderedCollections

/// Compensation: finished steps are compensated one at a time, in reverse order.
extension ProcessMachine {
    /// Failed attempts of a compensation before the process is stuck.
    static let maxUndoFailures = 5
    private static let firstRest = 1000

    mutating func beginUndoing(_ outcome: ProcessState.Status, _ reason: String, type: ErrorType? = nil) {
        record(ProcessEvent(.undoing, text: reason, type: type, status: outcome))
        for step in definition.steps where step.isProcess {
            for job in state.jobs(of: step.name) where state[job].status == .running {
                stopCall(of: job)
            }
        }
    }

    mutating func advanceUndoing() {
        // Whatever still runs may need compensation, and then before all others.
        guard !stopWaiting() else { return }
        guard let job = lastEnded() else {
            return conclude(state.outcome ?? .failed, reason: state.cause ?? state.reason)
        }
        sendUndo(job)
    }

    /// Begins an attempt to compensate a job, if one is due.
    mutating func sendUndo(_ job: Job) {
        let known = state[job]
        guard let step = definition[job.step], known.status != .undoing else { return }
        guard known.status != .undoResting || known.due ?? 0 <= now else { return }
        let call = nextCall
        guard step.undo != nil, !known.isHalfUndone else {
            record(ProcessEvent(.undoBegan, job, call: call))
            // A subprocess that failed has compensated itself, or never started.
            guard known.call > 0, state.unsettled[known.call]?.isInDoubt != false else { return markUndone(job) }
            return cause(.undo(startedBy: known.call, call: call))
        }
        do throws(TemplateError) {
            let order = try undoOrder(of: job, call)
            record(ProcessEvent(.undoBegan, job, call: call, until: step.within.map { now + $0 }))
            if let order { cause(.task(order)) }
        } catch {
            record(ProcessEvent(.undoBegan, job, call: call))
            undoFailed(job, error.description)
        }
    }

    /// A compensation that is slower than its timeout, or waits in a long queue, still counts.
    func job(ofLapsedUndo call: Int) -> Job? {
        let current = state.outcome == nil ? nil : lastEnded()
        return (state.formers.current + [current].compactMap(\.self)).first { state[$0].lapsedUndos.contains(call) }
    }

    mutating func undoSucceeded(_ job: Job, by call: Int) {
        // Another attempt could undo what an operator's retry does later.
        for other in state[job].lapsedUndos + [state[job].awaitedCall].compactMap(\.self) where other != call {
            cause(.revoke(call: other))
        }
        guard let step = definition[job.step], step.isProcess, step.undo != nil, !state[job].isHalfUndone else {
            return markUndone(job)
        }
        record(ProcessEvent(.undoHalved, job))
    }

    mutating func markUndone(_ job: Job) {
        let wasStuck = state[job].undoTries >= Self.maxUndoFailures || state[job].isHalfUndone
        record(ProcessEvent(.undone, job))
        if wasStuck { clearStuck() }
    }

    mutating func undoFailed(_ job: Job, _ error: String, lapsed call: Int? = nil) {
        let tries = state[job].undoTries
        record(
            ProcessEvent(.undoFailed, job, call: call, until: rest(after: tries, first: Self.firstRest), text: error)
        )
        // It is still retried, eventually once an hour.
        if tries == Self.maxUndoFailures { getStuck("cannot compensate \(job): \(error)") }
    }

    /// Ends the jobs that only wait.
    ///
    /// - Returns: Whether tasks or subprocesses still run.
    private mutating func stopWaiting() -> Bool {
        var isRunning = false
        for step in definition.steps {
            guard let job = state.steps[step.name]?.job else { continue }
            let resting = state.steps[step.name]?.items.search { $0.resting > 0 } ?? []
            for one in resting.map({ Job(step.name, item: $0) }) + (job.status == .resting ? [Job(step.name)] : []) {
                record(ProcessEvent(.failed, one, text: state[one].error, type: state[one].errorType))
            }
            let items = state.steps[step.name]?.items.summary.running ?? 0
            if items > 0 || job.status == .running && step.isCall && step.each == nil {
                isRunning = true
            } else if job.status == .running || job.status == .pending && job.due != nil {
                record(ProcessEvent(.skipped, Job(step.name), text: ProcessEvent.Note.abandoned))
            }
        }
        return isRunning
    }

    /// What is to be compensated next.
    private func lastEnded() -> Job? {
        var jobs = state.formers.current + [state.formers.lastDormant].compactMap(\.self)
        for step in definition.steps where step.canBeUndone {
            guard let known = state.steps[step.name] else { continue }
            let top = known.items.summary.topRank
            if top >= 0 {
                jobs += known.items.search(limit: 1) { $0.topRank == top }.map { Job(step.name, item: $0) }
            } else if known.items.isEmpty, step.each == nil, known.job.needsUndoing {
                jobs.append(Job(step.name))
            }
        }
        // A compensation that has begun is finished first, even if a late success has arrived since.
        return jobs.first { state[$0].status == .undoing || !state[$0].lapsedUndos.isEmpty }
            ?? jobs.max { state[$0].rank < state[$1].rank }
    }

    /// The parent process compensates this one.
    mutating func undo(_ call: Int) {
        guard state.parent != nil else { return }
        record(ProcessEvent(.claimed, call: call))
        if state.status.isOver, state.status != .completed { return answerClaims() }
        // In all other cases it is already ending, and reports then.
        if state.outcome == nil, state.ending == nil, state.reopenedFrom ?? .completed == .completed { undoForParent() }
    }

    mutating func undoForParent() {
        beginUndoing(.undone, "its parent process \(state.parent?.process ?? "") is being compensated")
    }
}
