import ChardChildProcesses
import ChardPython
import DequeModule
import Logging
import Synchronization

/// Takes the Python processes through Celery's shutdown.
extension PythonPool {
    private static let reminderInterval = Duration.seconds(30)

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
        let roles = PythonRole.taskRoles
        let busy = state.withLock { state in
            Self.retire(roles, &state)
            return roles.filter { kind.forks || state[$0].isExclusive }
                .flatMap { state[$0].children }.filter { !$0.jobs.isEmpty }.map(\.fork)
        }
        if !kind.forks, !busy.isEmpty {
            state.withLock { ($0.isStopped, $0.isKilled) = (true, true) }
            logger.error("killing the app's main process, whose task has not stopped; its shutdown handlers do not run")
        }
        for fork in busy { fork.kill() }
        maintain()
        let children = { self.kind.forks ? self.state.withLock { s in roles.flatMap { s[$0].children } } : [] }
        if await !wait(for: "worker_process_shutdown receivers and exit handlers", isOverdue, { children().isEmpty }) {
            for child in children() { child.fork.kill() }
        }
        let mains = state.withLock { state in
            state.isStopped = true
            return state.oldMains + [state.main].compactMap(\.self)
        }
        for main in mains { main.send(.poolStopped) }
        let haveStopped = { mains.allSatisfy { $0.hasExited || $0.state.withLock(\.hasStopped) } }
        if await wait(for: "bootsteps and shutdown receivers", isOverdue, haveStopped) {
            for main in mains { _ = main.close() }
            let haveExited = { self.state.withLock { $0.main == nil } && mains.allSatisfy(\.hasExited) }
            let end = ContinuousClock.now + Self.handlerLimit
            _ = await wait(
                for: "threads and exit handlers",
                { isOverdue() || limitsThreads && .now >= end },
                haveExited
            )
        }
        kill()
    }

    /// How many children of the prefork pool are still running a task.
    package var busyChildCount: Int { kind.forks ? state.withLock { $0[.tasks].running } : 0 }

    private func wait(for work: String, _ isOverdue: () -> Bool, _ isDone: () -> Bool) async -> Bool {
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
            try? await Task.sleep(for: .milliseconds(5))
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

    /// The status with which the app's main process has ended the worker; 0 if it has not.
    package var exitStatus: Int32 { state.withLock(\.exitStatus) }
}
