import ChardChildProcesses
import ChardPython
import DequeModule
import Logging
import Synchronization

/// Takes the Python processes through Celery's shutdown.
extension PythonPool {
    /// How often the log repeats that the shutdown is waiting for the app.
    private static let reminderInterval = Duration.seconds(30)
    private static let pollInterval = Duration.milliseconds(5)

    /// Sets `celery.worker.state.should_stop`, sends `worker_shutting_down` for a signal, and stops the bootsteps that
    /// Celery stops before its pool.
    package func beginShutdown(isCold: Bool, signal: Int32? = nil, exitCode: Int32 = 0) {
        let main = state.withLock { state in
            state.isEnding = true
            return state.main
        }
        main?.stop(isCold: isCold, signal: signal, exitCode: exitCode)
    }

    /// Lets the children run their shutdown handlers, and then the main process. Call it after the tasks have ended.
    ///
    /// - Parameters:
    ///   - limitsThreads: Whether the app's threads get only ``handlerLimit``, because they may never end.
    ///   - isOverdue: Whether the cleanup should be cut off. It gets ``exitLimit`` in any case.
    package func stop(limitsThreads: Bool, isOverdue: () -> Bool) async {
        drain()
        beginShutdown(isCold: false)
        killBusyChildren()
        maintain()
        await waitForChildren(isOverdue: isOverdue)
        await stopMainProcesses(limitsThreads: limitsThreads, isOverdue: isOverdue)
        kill()
    }

    /// Retires all children, and kills those whose task has not stopped.
    private func killBusyChildren() {
        let busy = state.withLock { state in
            state.retire(PythonRole.taskRoles)
            let killableRoles = PythonRole.taskRoles.filter { kind.forks || state[$0].isExclusive }
            let children = killableRoles.flatMap { state[$0].children }
            return children.filter { !$0.jobs.isEmpty }.map(\.fork)
        }

        if !kind.forks, !busy.isEmpty {
            state.withLock { state in
                state.isStopped = true
                state.isKilled = true
            }
            logger.error("killing the app's main process, whose task has not stopped; its shutdown handlers do not run")
        }
        for fork in busy { fork.kill() }
    }

    /// The children that run tasks in processes of their own.
    private var forkedChildren: [PythonChildGroup.Child] {
        guard kind.forks else { return [] }
        return state.withLock(\.taskChildren)
    }

    /// Waits until the children have exited, and kills those that are overdue.
    private func waitForChildren(isOverdue: () -> Bool) async {
        let haveExited = await wait(for: "worker_process_shutdown receivers and exit handlers", isOverdue: isOverdue) {
            forkedChildren.isEmpty
        }
        guard !haveExited else { return }
        for child in forkedChildren { child.fork.kill() }
    }

    /// Lets the main processes stop their bootsteps, and then waits for their exit.
    private func stopMainProcesses(limitsThreads: Bool, isOverdue: () -> Bool) async {
        let mains = state.withLock { state in
            state.isStopped = true
            return state.oldMains + [state.main].compactMap(\.self)
        }
        for main in mains { main.send(.poolStopped) }
        let haveStopped = await wait(for: "bootsteps and shutdown receivers", isOverdue: isOverdue) {
            mains.allSatisfy { $0.hasExited || $0.state.withLock(\.hasStopped) }
        }
        guard haveStopped else { return }

        for main in mains { _ = main.close() }
        let deadline = ContinuousClock.now + Self.handlerLimit
        _ = await wait(
            for: "threads and exit handlers",
            isOverdue: { isOverdue() || (limitsThreads && .now >= deadline) },
            until: { state.withLock { $0.main == nil } && mains.allSatisfy(\.hasExited) }
        )
    }

    /// How many children of the prefork pool are still running a task.
    package var busyChildCount: Int { kind.forks ? state.withLock { $0[.tasks].running } : 0 }

    /// Polls `isDone`, and logs reminders that name `work`. Returns false if the wait was cut off.
    private func wait(for work: String, isOverdue: () -> Bool, until isDone: () -> Bool) async -> Bool {
        let start = ContinuousClock.now
        var reminder = Self.exitLimit
        while !isDone() {
            let waited = ContinuousClock.now - start
            if waited >= Self.exitLimit, isOverdue() || Task.isCancelled {
                logger.error(
                    """
                    cutting off the app's \(work) after \(waited.components.seconds) s, because the shutdown is cold, \
                    worker.grace_period is over, or the worker is restarting
                    """
                )
                return false
            }
            if waited >= reminder {
                logger.notice("still waiting for the app's \(work) after \(waited.components.seconds) s")
                reminder += Self.reminderInterval
            }
            try? await Task.sleep(for: Self.pollInterval)
        }
        return true
    }

    /// Kills all Python processes at once.
    package func kill() {
        let (loaders, jobs) = state.withLock { state in
            state.isStopped = true
            state.isKilled = true
            state.host = nil
            defer { for role in PythonRole.allCases { state[role].waiting = [] } }
            return (state.oldMains.map(\.loader) + [state.main?.loader ?? app.loader], state.groups.flatMap(\.waiting))
        }
        for loader in loaders { loader.server.kill() }
        for job in jobs { job.finish(.withdrawn) }
    }

    /// The exit status of the app's main process if its exit has ended the worker, and 0 otherwise.
    package var exitStatus: Int32 { state.withLock(\.exitStatus) }
}
