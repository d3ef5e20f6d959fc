import CeleryProtocol
import OrderedCollections

/// Timers, and the timeouts of attempts and of the whole process.
extension ProcessMachine {
    /// Handles everything that is due, the earliest first.
    mutating func fireTimers() {
        guard let due = state.due, due <= now else { return }

        // What was due before the process's deadline still counts, and may end the process in time.
        expireAttempts(dueBy: min(now, state.deadline ?? now))
        advance()

        if let deadline = state.deadline, deadline <= now { timeOut() }
        expireAttempts(dueBy: now)
        advance()

        // A job that is due but cannot start must not keep the process's timer in the past.
        for job in dueJobs(until: now) where !state[job].isActive {
            record(ProcessEvent(job.former == nil ? .released : .hastened, job))
        }
    }

    /// The jobs whose timeout, timer or retry is due by `time`.
    private func dueJobs(until time: Int) -> [Job] {
        var jobs = state.formerJobs.activeKeys.filter { state[$0].isDue(by: time) }
        for (name, step) in state.steps {
            if step.job.isDue(by: time) { jobs.append(Job(name)) }
            let items = step.items.search { min($0.timeout, $0.restart) <= time }
            jobs += items.map { Job(name, item: $0) }
        }
        return jobs
    }

    /// Ends the attempts whose timeout or timer is due by `time`, the earliest first.
    private mutating func expireAttempts(dueBy time: Int) {
        let jobs = dueJobs(until: time).map { (job: $0, due: state[$0].due ?? 0) }.sorted { $0.due < $1.due }
        // Ending one job can end or reschedule another, so each is checked again.
        for (job, due) in jobs where state[job].isActive && state[job].due == due {
            guard let step = definition[job.step] else { continue }
            expire(job, of: step)
        }
    }

    /// Ends a timer successfully, and any other attempt with a timeout.
    private mutating func expire(_ job: Job, of step: StepDefinition) {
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
        guard state.isBeingCompensated else { return }
        // A task that no worker takes would otherwise hold up the compensation forever.
        for step in definition.steps where step.isCall && !step.isProcess {
            for job in state.jobs(of: step.name) where state[job].status == .running {
                abandon(job, reason, type: ErrorType.timeout)
            }
        }
    }
}
