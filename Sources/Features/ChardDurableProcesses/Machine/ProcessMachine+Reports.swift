import CeleryProtocol
import OrderedCollections

/// How an attempt ends: by a report or a timeout.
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
    mutating func failed(_ call: Int, _ error: String, _ type: ErrorType?, inDoubt: Bool) {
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
        if state.outcome == nil, !state[job].isManual { endRound(of: step) }
    }

    /// Ends an attempt with an error, and schedules a retry if the step allows one.
    ///
    /// - Parameters:
    ///   - isFinal: Whether another attempt cannot help.
    ///   - isDoubtful: Whether the attempt may have taken effect.
    mutating func fail(_ job: Job, _ error: String, type: ErrorType?, isFinal: Bool = false, isDoubtful: Bool = false) {
        guard let step = definition[job.step] else { return }
        let jobState = state[job]
        let isRetryable = !isFinal && !ErrorType.isFinal(type) && !step.noRetry.contains { ErrorType.matches(type, $0) }
        let isRetried = isRetryable && state.outcome == nil && jobState.tries <= step.retries
        let isCall = jobState.status == .running && step.isCall && (step.each == nil || job.item != nil)
        record(
            ProcessEvent(
                isDoubtful ? .lapsed : .failed,
                job,
                call: isCall ? jobState.call : nil,
                until: isRetried ? retryTime(afterAttempts: jobState.tries, firstDelay: step.backoff) : nil,
                text: error,
                type: type
            )
        )

        guard !isRetried, state.outcome == nil else { return }
        if job.item != nil {
            if step.isOptional { writeOff([job]) }
        } else {
            decideRace(for: step)
            if isTolerated(step) { writeOff(state.jobs(of: step.name)) }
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
        emit(definition[job.step]?.isProcess == true ? .cancel(call: call) : .revoke(call: call))
    }

    /// Handles everything that is due, the earliest first.
    mutating func fireTimers() {
        guard let due = state.due, due <= now else { return }
        let deadline = state.deadline ?? .max
        expire(until: min(now, deadline))
        advance()
        if state.deadline ?? .max <= now { timeOut() }
        expire(until: now)
        advance()

        // A job that is due but cannot start must not keep the process's timer in the past.
        for job in dueJobs(until: now) where !state[job].isActive {
            record(ProcessEvent(job.former == nil ? .released : .hastened, job))
        }
    }

    /// The jobs whose timeout, timer or retry is due by `time`.
    private func dueJobs(until time: Int) -> [Job] {
        var jobs = state.formers.current.filter { state[$0].due ?? .max <= time }
        for (name, step) in state.steps {
            if step.job.due ?? .max <= time { jobs.append(Job(name)) }
            let items = step.items.search { min($0.timeout, $0.restart) <= time }
            jobs += items.map { Job(name, item: $0) }
        }
        return jobs
    }

    /// Ends the attempts whose timeout or timer is due by `time`, the earliest first.
    private mutating func expire(until time: Int) {
        let jobs = dueJobs(until: time).map { (job: $0, due: state[$0].due ?? 0) }.sorted { $0.due < $1.due }
        // Ending one job can end or reschedule another, so each is checked again.
        for (job, due) in jobs where state[job].isActive && state[job].due == due {
            guard let step = definition[job.step] else { continue }
            expire(step, job)
        }
    }

    /// Ends a timer successfully, and any other attempt with a timeout.
    private mutating func expire(_ step: StepDefinition, _ job: Job) {
        let timeout = TimeSpan.text(step.within ?? 0)
        if state[job].status == .undoing {
            return undoFailed(job, "timed out after \(timeout)", lapsed: state[job].undoCall)
        }
        switch step.work {
        case .pause, .until, .first, .fail: succeed(job, .null)
        case .approval: fail(job, "no decision within \(timeout)", type: ErrorType.timeout, isFinal: true)
        case .signal(let name): fail(job, "no signal \(name) within \(timeout)", type: ErrorType.timeout, isFinal: true)
        case .task, .process: abandon(job, "timed out after \(timeout)", type: ErrorType.timeout, isFinal: false)
        }
    }

    /// Fails the process because its own `timeout` has passed.
    private mutating func timeOut() {
        let reason = "the process timed out after \(TimeSpan.text(definition.timeout ?? 0))"
        failProcess(reason, type: ErrorType.timeout)
        guard state.outcome != nil else { return }
        // A task that no worker takes would otherwise hold up the compensation forever.
        for step in definition.steps where step.isCall && !step.isProcess {
            for job in state.jobs(of: step.name) where state[job].status == .running {
                abandon(job, reason, type: ErrorType.timeout)
            }
        }
    }
}
