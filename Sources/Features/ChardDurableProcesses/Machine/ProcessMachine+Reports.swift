import CeleryProtocol
import OrderedCollections

/// How an attempt ends: by a report or a timeout.
extension ProcessMachine {
    mutating func succeeded(_ call: Int, _ result: CeleryValue) {
        guard let job = state.job(ofCall: call) ?? job(ofLapsedUndo: call) else { return succeededLate(call, result) }
        if state[job].status == .running { succeed(job, result) } else { undoSucceeded(job, by: call) }
    }

    mutating func failed(_ call: Int, _ error: String, _ type: ErrorType?, inDoubt: Bool) {
        guard let job = state.job(ofCall: call) else { return inDoubt ? () : failedLate(call) }
        if state[job].status == .undoing { return undoFailed(job, error) }
        fail(job, error, type: type, isDoubtful: inDoubt)
    }

    /// Ends a job successfully, and begins the next round if its loop is not over.
    ///
    /// - Parameters:
    ///   - note: What its `error` is, although it is done.
    ///   - request: The ID of the signal that ends it.
    mutating func succeed(_ job: Job, _ result: CeleryValue, note: String? = nil, request: String? = nil) {
        var event = ProcessEvent(.ended, job, text: note, value: result.isNull ? nil : result)
        event.request = request
        record(event)
        guard job.item == nil, let step = definition[job.step] else { return }
        decideRace(for: step)
        if state.outcome == nil, !state[job].isManual { endRound(of: step) }
    }

    /// - Parameters:
    ///   - isFinal: Whether another attempt cannot help.
    ///   - isDoubtful: Whether it may have taken effect.
    mutating func fail(_ job: Job, _ error: String, type: ErrorType?, isFinal: Bool = false, isDoubtful: Bool = false) {
        guard let step = definition[job.step] else { return }
        let known = state[job]
        let isRetried =
            !isFinal && state.outcome == nil && known.tries <= step.retries && !ErrorType.isFinal(type)
            && !step.noRetry.contains { ErrorType.matches(type, $0) }
        let isCall = known.status == .running && step.isCall && (step.each == nil || job.item != nil)
        record(
            ProcessEvent(
                isDoubtful ? .lapsed : .failed,
                job,
                call: isCall ? known.call : nil,
                until: isRetried ? rest(after: known.tries, first: step.backoff) : nil,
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
        cause(definition[job.step]?.isProcess == true ? .cancel(call: call) : .revoke(call: call))
    }

    /// Handles everything that is due, the earliest first.
    mutating func look() {
        guard let due = state.due, due <= now else { return }
        let deadline = state.deadline ?? .max
        lapse(until: min(now, deadline))
        advance()
        if state.deadline ?? .max <= now { timeOut() }
        lapse(until: now)
        advance()
        // What is due but cannot start must not keep the process's timer in the past.
        for job in dueJobs(until: now) where !state[job].isActive {
            record(ProcessEvent(job.former == nil ? .released : .hastened, job))
        }
    }

    private func dueJobs(until time: Int) -> [Job] {
        var jobs = state.formers.current.filter { state[$0].due ?? .max <= time }
        for (name, step) in state.steps {
            if step.job.due ?? .max <= time { jobs.append(Job(name)) }
            jobs += step.items.search { min($0.timeout, $0.restart) <= time }.map { Job(name, item: $0) }
        }
        return jobs
    }

    private mutating func lapse(until time: Int) {
        let jobs = dueJobs(until: time).map { (job: $0, due: state[$0].due ?? 0) }.sorted { $0.due < $1.due }
        for (job, due) in jobs where state[job].isActive && state[job].due == due {
            guard let step = definition[job.step] else { continue }
            lapse(step, job)
        }
    }

    private mutating func lapse(_ step: StepDefinition, _ job: Job) {
        let span = TimeSpan.text(step.within ?? 0)
        if state[job].status == .undoing {
            return undoFailed(job, "timed out after \(span)", lapsed: state[job].undoCall)
        }
        switch step.work {
        case .pause, .until, .first, .fail: succeed(job, .null)
        case .approval: fail(job, "no decision within \(span)", type: ErrorType.timeout, isFinal: true)
        case .signal(let name): fail(job, "no signal \(name) within \(span)", type: ErrorType.timeout, isFinal: true)
        case .task, .process: abandon(job, "timed out after \(span)", type: ErrorType.timeout, isFinal: false)
        }
    }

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
