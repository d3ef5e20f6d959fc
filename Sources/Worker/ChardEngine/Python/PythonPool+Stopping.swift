import ChardChildProcesses
import ChardPython
import DequeModule
import Foundation
import Logging
import Synchronization

/// Interrupts, terminates and kills jobs.
extension PythonPool {
    /// What Celery ends a child's task with.
    private static let stopSignal =
        ProcessInfo.processInfo.environment["REMAP_SIGTERM"].flatMap(SignalName.number) ?? SIGTERM

    /// Raises an exception in a running job, or withdraws one that waits. A job that has had a signal is left to it.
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
            logger.warning("\(Self.stillRunning(job))\(advice)")
        }
    }

    /// Ends a job whose outcome no longer counts. Its child is replaced if the job has had it to itself.
    func abandon(_ job: PythonJob, signal: Int32) {
        guard !job.state.withLock({ exchange(&$0.isAbandoned, with: true) }) || signal == SIGKILL else { return }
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
            await reportAbandoned(job)
        }
    }

    /// Kills a job at its hard time limit. As under Celery, a prefork child first gets a moment for its `finally` blocks.
    func kill(_ job: PythonJob) {
        let fork = state.withLock { state -> Fork? in
            guard kind.forks, job.role == .tasks, let position = state[.tasks].position(of: job) else { return nil }
            // Its socket stays open, so that it is still there to be killed with the processes that it has started.
            state[.tasks].children[position].isClosed = true
            return state[.tasks].children[position].fork
        }
        abandon(job, signal: fork == nil ? SIGKILL : Self.stopSignal)
        guard let fork else { return }
        Task {
            try? await Task.sleep(for: .milliseconds(500))
            if job.fork == nil { fork.kill() } else { job.killChild() }
        }
    }

    /// Someone else has sent a child TERM. That ends it as under Celery, unless a service manager is signalling every
    /// process: the worker then gets the signal too.
    func signalled(_ id: Int, during number: UInt32) {
        let job = state.withLock { state -> PythonJob? in
            guard !state.isEnding, let position = state[.tasks].position(of: id) else { return nil }
            state[.tasks].children[position].isRetiring = true
            return state[.tasks].children[position].jobs[number]
        }
        Task { [self] in
            try? await Task.sleep(for: .seconds(1))
            guard !state.withLock(\.isEnding) else { return }
            if let job { interrupt(job, .stop) }
            maintain()
        }
    }

    /// Whether the run's child has not reacted to a stop, for example because it is blocked in C code.
    package func isUnresponsive(_ run: TaskRun) -> Bool {
        (run.process as? PythonJob)?.state.withLock { !$0.hasCalled && $0.signal == nil } ?? false
    }

    private func deliver(_ signal: Int32, to job: PythonJob) {
        let fork = job.state.withLock { state in
            state.signal = signal
            return state.fork
        }
        guard fork != nil else { return withdraw(job) }
        // Its child is retiring, and so gets no other job.
        let killsChild = signal == SIGKILL && job.role == .tasks && kind.forks && isRunning(job)
        if killsChild { job.killChild() } else { send(.signal(signal), to: job) }
    }

    /// Holds the lock, so that the child cannot get its next job before the signal.
    func send(_ interruption: PythonFrame.Interruption, to job: PythonJob) {
        state.withLock { state in
            guard let position = state[job.role].position(of: job) else { return }
            let fork = state[job.role].children[position].fork
            let (order, signal): (PythonFrame.Interruption, Int32?) =
                switch (interruption, state[job.role].isExclusive) {
                case (.signal(SIGUSR1), false): (.softLimit, nil)
                case (.signal, false): (.stop, nil)
                case (_, false): (interruption, nil)
                case (.signal(let number), _) where kind.forks || number == SIGKILL: (interruption, number)
                case (.stop, _) where kind.forks: (.signal(Self.stopSignal), Self.stopSignal)
                // The solo pool's process is the main process, to which a signal means something else.
                default: (interruption, PythonSignal.readSocket)
                }
            fork.send(PythonFrame.order(.interrupt, job: job.number, flags: order.flags))
            if let signal { fork.kill(signal) }
            // The child confirms this order, whoever handles the signal.
            if interruption == .stop, order != .stop { fork.kill(PythonSignal.readSocket) }
        }
    }

    private func withdraw(_ job: PythonJob) {
        let wasWaiting = state.withLock { state in
            state[job.role].waiting.firstIndex { $0 === job }.map { state[job.role].waiting.remove(at: $0) } != nil
        }
        if wasWaiting { job.finish(.withdrawn) }
    }

    private func isRunning(_ job: PythonJob) -> Bool { state.withLock { $0[job.role].position(of: job) != nil } }

    private static func stillRunning(_ job: PythonJob) -> String {
        "Task \(job.run?.message.label ?? "") is still running \(exitLimit.secondsText) s after it was stopped"
    }

    /// An abandoned job is still running beside others. A child of async tasks is killed once no other job needs it.
    private func reportAbandoned(_ job: PythonJob) async {
        let fork = state.withLock { state -> Fork? in
            guard let position = state[job.role].position(of: job) else { return nil }
            if kind.forks { state[job.role].children[position].isRetiring = true }
            return state[job.role].children[position].fork
        }
        guard let fork else { return }
        guard job.role == .asyncTasks else {
            return logger.error("\(Self.stillRunning(job)); only prefork can kill a task")
        }
        let remedy = kind.forks ? "its child is replaced when its other tasks have finished" : "it keeps its slot"
        logger.error("\(Self.stillRunning(job)); \(remedy), and its process is killed if it blocks the event loop")
        maintain()
        // The loop replies to each interruption. While it does, its other tasks can finish.
        while isRunning(job) {
            job.state.withLock { $0.hasCalled = false }
            send(.stop, to: job)
            try? await Task.sleep(for: .seconds(3))
            if isRunning(job), !job.state.withLock(\.hasCalled) { return fork.kill() }
        }
    }
}
