import ChardChildProcesses
import ChardPython
import DequeModule
import Foundation
import Logging
import Synchronization

/// Interrupts, terminates and kills jobs.
extension PythonPool {
    /// The signal with which Celery ends a child's task.
    private static let stopSignal =
        ProcessInfo.processInfo.environment["REMAP_SIGTERM"].flatMap(SignalName.number) ?? SIGTERM

    /// How long a prefork child gets for its `finally` blocks before it is killed at a hard time limit.
    private static let killDelay = Duration.milliseconds(500)
    /// How long an event loop may take to reply to an interruption before it counts as blocked.
    private static let eventLoopTimeout = Duration.seconds(3)
    /// How long after a child's SIGTERM the worker's own may arrive.
    private static let workerSignalDelay = Duration.seconds(1)

    /// Raises an exception in a running job, or withdraws one that waits. A job that was already signalled is not
    /// interrupted again.
    func interrupt(_ job: PythonJob, _ interruption: PythonFrame.Interruption) {
        let (fork, signal) = job.state.withLock { state in
            state.hasCalled = false
            return (state.fork, state.signal)
        }
        guard fork != nil else { return withdraw(job) }
        if signal == nil { send(interruption, to: job) }
    }

    /// Sends a task the signal of a revocation. As under Celery, the task decides when it ends.
    func terminate(_ job: PythonJob, signal: Int32) {
        let isCancelled = job.role == .asyncTasks && signal != SIGUSR1
        guard signal != SIGKILL, !isCancelled else { return abandon(job, signal: SIGKILL) }
        deliver(signal, to: job)
        Task { [self] in
            try? await Task.sleep(for: Self.exitLimit)
            guard isRunning(job) else { return }
            let advice = kind.runsOneTaskPerChild ? "; to kill it, terminate it again with SIGKILL" : ""
            logger.warning("\(Self.stillRunningText(job))\(advice)")
        }
    }

    /// Ends a job whose outcome no longer counts. A child that ran only this job is replaced.
    func abandon(_ job: PythonJob, signal: Int32) {
        let wasAbandoned = job.state.withLock { exchange(&$0.isAbandoned, with: true) }
        guard !wasAbandoned || signal == SIGKILL else { return }

        state.withLock { state in
            guard kind.forks, let position = state[job.role].position(of: job) else { return }
            if job.role == .tasks {
                state[.tasks].children[position].isRetiring = true
            } else if !job.state.withLock(\.hasTaskEnded) {
                state[job.role].children[position].overdue.insert(job.number)
            }
        }
        deliver(signal, to: job)
        maintain()

        guard job.role == .asyncTasks || !kind.runsOneTaskPerChild else { return }
        Task { [self] in
            try? await Task.sleep(for: Self.exitLimit)
            await escalateIfStillRunning(job)
        }
    }

    /// Kills a job at its hard time limit. As under Celery, a prefork child first gets a moment for its `finally`
    /// blocks.
    func kill(_ job: PythonJob) {
        let fork = state.withLock { state -> Fork? in
            guard kind.forks, job.role == .tasks, let position = state[.tasks].position(of: job) else { return nil }
            // The socket stays open, so that the child is still there to be killed with the processes that it has
            // started.
            state[.tasks].children[position].isClosed = true
            return state[.tasks].children[position].fork
        }
        abandon(job, signal: fork == nil ? SIGKILL : Self.stopSignal)
        guard let fork else { return }
        Task {
            try? await Task.sleep(for: Self.killDelay)
            if job.fork == nil { fork.kill() } else { job.killChild() }
        }
    }

    /// Handles a SIGTERM that a child has received from another process. The child ends as under Celery, unless the
    /// worker gets the signal too within a second, because a service manager is signalling every process.
    func childWasSignalled(_ id: Int, during number: UInt32) {
        let job = state.withLock { state -> PythonJob? in
            guard !state.isEnding, let position = state[.tasks].position(of: id) else { return nil }
            state[.tasks].children[position].isRetiring = true
            return state[.tasks].children[position].jobs[number]
        }
        Task { [self] in
            try? await Task.sleep(for: Self.workerSignalDelay)
            guard !state.withLock(\.isEnding) else { return }
            if let job { interrupt(job, .stop) }
            maintain()
        }
    }

    /// Whether the run's child has not reacted to a stop, for example because it is blocked in C code.
    package func isUnresponsive(_ run: TaskRun) -> Bool {
        guard let job = run.process as? PythonJob else { return false }
        return job.state.withLock { !$0.hasCalled && $0.signal == nil }
    }

    /// Signals a running job, or withdraws one that waits.
    private func deliver(_ signal: Int32, to job: PythonJob) {
        let fork = job.state.withLock { state in
            state.signal = signal
            return state.fork
        }
        guard fork != nil else { return withdraw(job) }
        // The child is retiring, so it cannot have received another job.
        let killsChild = signal == SIGKILL && job.role == .tasks && kind.forks && isRunning(job)
        if killsChild { job.killChild() } else { send(.signal(signal), to: job) }
    }

    /// Sends an interruption to the job's child. It holds the lock, so that the child cannot get its next job before
    /// the signal.
    func send(_ interruption: PythonFrame.Interruption, to job: PythonJob) {
        state.withLock { state in
            guard let position = state[job.role].position(of: job) else { return }
            let fork = state[job.role].children[position].fork
            let (order, signal) = orderAndSignal(for: interruption, isExclusive: state[job.role].isExclusive)
            fork.send(PythonFrame.order(.interrupt, job: job.number, flags: order.flags))
            if let signal { fork.kill(signal) }
            // The child confirms this order, whoever handles the signal.
            if interruption == .stop, order != .stop { fork.kill(PythonSignal.readSocket) }
        }
    }

    /// Chooses the order and the signal that carry an interruption. A child that runs several jobs gets no signal,
    /// because that would affect all of them.
    private func orderAndSignal(
        for interruption: PythonFrame.Interruption,
        isExclusive: Bool
    ) -> (order: PythonFrame.Interruption, signal: Int32?) {
        guard isExclusive else {
            guard case .signal(let number) = interruption else { return (interruption, nil) }
            return (number == SIGUSR1 ? .softLimit : .stop, nil)
        }

        switch interruption {
        case .signal(let number) where kind.forks || number == SIGKILL: return (interruption, number)
        case .stop where kind.forks: return (.signal(Self.stopSignal), Self.stopSignal)
        // The solo pool's process is the main process, to which a signal means something else.
        default: return (interruption, PythonSignal.readSocket)
        }
    }

    private func withdraw(_ job: PythonJob) {
        let wasWaiting = state.withLock { state in
            guard let index = state[job.role].waiting.firstIndex(where: { $0 === job }) else { return false }
            state[job.role].waiting.remove(at: index)
            return true
        }
        if wasWaiting { job.finish(.withdrawn) }
    }

    private func isRunning(_ job: PythonJob) -> Bool { state.withLock { $0[job.role].position(of: job) != nil } }

    private static func stillRunningText(_ job: PythonJob) -> String {
        "Task \(job.run?.message.label ?? "") is still running \(exitLimit.secondsText) s after it was stopped"
    }

    /// Logs an abandoned job that is still running beside others. A child of async tasks is retired, and is killed if
    /// its event loop is blocked.
    private func escalateIfStillRunning(_ job: PythonJob) async {
        let fork = state.withLock { state -> Fork? in
            guard let position = state[job.role].position(of: job) else { return nil }
            if kind.forks { state[job.role].children[position].isRetiring = true }
            return state[job.role].children[position].fork
        }
        guard let fork else { return }
        guard job.role == .asyncTasks else {
            return logger.error("\(Self.stillRunningText(job)); only prefork can kill a task")
        }

        let remedy = kind.forks ? "its child is replaced when its other tasks have finished" : "it keeps its slot"
        logger.error("\(Self.stillRunningText(job)); \(remedy), and its process is killed if it blocks the event loop")
        maintain()
        await killWhenEventLoopBlocks(fork, running: job)
    }

    /// Interrupts a job until it ends. The loop replies to each interruption, and while it does, its other tasks can
    /// finish.
    private func killWhenEventLoopBlocks(_ fork: Fork, running job: PythonJob) async {
        while isRunning(job) {
            job.state.withLock { $0.hasCalled = false }
            send(.stop, to: job)
            try? await Task.sleep(for: Self.eventLoopTimeout)
            if isRunning(job), !job.state.withLock(\.hasCalled) { return fork.kill() }
        }
    }
}
