import ChardChildProcesses
import ChardIO
import ChardPython
import Logging
import Synchronization

/// Starts and replaces the children.
extension PythonPool {
    /// How many children may be starting at once. More fork orders could fill the main process's socket.
    private static let maxStarting = 64
    /// The longest delay, in seconds, before children are started again after a failed start.
    private static let maxStartDelaySeconds = 30
    /// The delay doubles this often, which takes it past `maxStartDelaySeconds`.
    private static let maxStartDelayDoublings = 5
    /// A child that is not ready after this time is reported.
    private static let slowStartTime = Duration.seconds(60)
    /// How long the successor of a child waits for that child's exit handlers.
    private static let exitHandlerTime = Duration.seconds(1)

    /// Replaces the children of the prefork pool, each when it is idle.
    package func restartChildren() {
        guard kind.forks else { return }
        state.withLock { $0.retire(PythonRole.taskRoles) }
        maintain()
    }

    /// Changes the number of children of the prefork pool.
    func resize(to size: Int) {
        guard kind.forks else { return }
        state.withLock { state in
            state[.tasks].size = size
            state[.tasks].retireSurplus()
        }
        maintain()
    }

    /// Closes the children and old main processes that have finished, and starts the children that are missing.
    func maintain() {
        let (finished, unused) = state.withLock { state in
            let finished = PythonRole.allCases.flatMap { state[$0].takeFinished() }
            for role in PythonRole.allCases { startMissingChildren(of: role, in: &state) }
            return (finished, state.oldMainsWithoutChildren)
        }

        for main in unused { close(main) }
        for child in finished {
            child.fork.close()
            Task { await watchExit(of: child) }
        }
    }

    /// Kills a closed child that only abandoned jobs keep alive. A child without jobs is only reported, because the
    /// app's shutdown handlers may take any time.
    private func watchExit(of child: PythonChildGroup.Child) async {
        guard kind.forks else { return }
        let hasTasks = !child.jobs.isEmpty
        try? await Task.sleep(for: hasTasks ? Self.exitLimit : Self.handlerLimit)
        let (isRunning, isDraining) = state.withLock { state in
            let isRunning = PythonRole.taskRoles.contains { state[$0].position(of: child.id) != nil }
            return (isRunning, state.isDraining)
        }
        guard isRunning else { return }
        if hasTasks { return child.fork.kill() }
        // A shutdown logs its own warning about slow handlers.
        guard !isDraining else { return }
        logger.warning(
            """
            the Python child \(child.fork.pid ?? 0) has not exited after \(Self.handlerLimit.secondsText) s; check \
            worker_process_shutdown
            """
        )
    }

    /// Forks the children that a role is missing. The caller holds the lock.
    func startMissingChildren(of role: PythonRole, in state: inout State) {
        let isWanted = !state.isStopped && (role == .helper || !state.isDraining)
        guard let main = state.main, isWanted, MonotonicTime.now >= state.nextStart else { return }

        let starting = state[role].children.count { !$0.isReady }
        for _ in 0..<max(0, min(state[role].missingCount, Self.maxStarting - starting)) {
            state.lastChildID += 1
            do {
                let child = try forkChild(id: state.lastChildID, role: role, index: state[role].freeIndex, from: main)
                state[role].children.append(child)
                if role != .helper { reportIfSlow(child.id, role: role) }
            } catch {
                logger.error("\(error); trying again")
                return postponeStarts(&state)
            }
        }
    }

    private func forkChild(
        id: Int,
        role: PythonRole,
        index: Int,
        from main: PythonMainProcess
    ) throws -> PythonChildGroup.Child {
        let callbacks = ForkServer.Callbacks(
            onFrame: { [self] in received($0, from: id, role: role) },
            onEnd: { [self] in childExited(id, role: role, end: $0) }
        )
        let stacks = role == .helper ? nil : StackProbe()
        // The low byte is the role, and the others are the process index.
        let argument = UInt32(index) << 8 | role.rawValue
        let fork = try main.loader.server.fork(argument, side: stacks?.socket, callbacks)
        return PythonChildGroup.Child(id: id, fork: fork, main: main, index: index, stacks: stacks)
    }

    /// Logs a warning if a child is not ready after `slowStartTime`. The child may still finish starting.
    private func reportIfSlow(_ id: Int, role: PythonRole) {
        Task { [weak self] in
            try? await Task.sleep(for: Self.slowStartTime)
            guard let self, let child = state.withLock({ $0[role].child(withID: id) }), !child.isReady else { return }

            let seconds = Self.slowStartTime.components.seconds
            if let pid = child.fork.pid {
                logger.warning(
                    "the Python child \(pid) is still starting after \(seconds) s; check worker_process_init"
                )
            } else {
                logger.warning(
                    "the app's main process has not started a child after \(seconds) s; check its bootsteps"
                )
            }
        }
    }

    /// Delays the next fork after a failed start, with exponential backoff.
    private func postponeStarts(_ state: inout State) {
        guard MonotonicTime.now >= state.nextStart else { return }
        let doublings = min(state.failedStarts, Self.maxStartDelayDoublings)
        let delay = Duration.seconds(min(Self.maxStartDelaySeconds, 1 << doublings))
        state.failedStarts += 1
        state.nextStart = MonotonicTime.now.advanced(by: delay)
        Task { [self] in
            try? await Task.sleep(for: delay + .milliseconds(1))
            maintain()
        }
    }

    // MARK: Changes of a child

    /// Lets a child take jobs.
    func childBecameReady(_ id: Int, role: PythonRole) {
        let isGuarded = whyMemoryIsUnguarded == nil && role != .helper
        let size = isGuarded ? initialSize(of: id, role: role) : nil
        state.withLock { state in
            if let position = state[role].position(of: id) {
                state[role].children[position].isReady = true
                state[role].children[position].initialSize = size
            }
            if role == .tasks { state.failedStarts = 0 }
        }
        dispatch(role)
        maintain()
    }

    /// Handles a child's report that only its exit handlers are left. Its successor starts after a second, so that
    /// flushing traces to a slow server does not hold up tasks.
    func childFinished(_ id: Int, role: PythonRole) {
        Task { [self] in
            try? await Task.sleep(for: Self.exitHandlerTime)
            state.withLock { state in
                if let position = state[role].position(of: id) { state[role].children[position].hasFinished = true }
            }
            maintain()
        }
    }

    /// Removes a child that has exited, fails its jobs, and starts its replacement.
    private func childExited(_ id: Int, role: PythonRole, end: FramedChild.End) {
        let (child, isStopped) = state.withLock { state in
            (removeExitedChild(id, role: role, from: &state), state.isStopped)
        }
        guard let child else { return }

        let status =
            switch end {
            case .ended(let status): "\(status)"
            case .notStarted(let error): "\(error)"
            }
        let death = child.fork.death
        if death.isOutOfMemory {
            state.withLock { $0.peakOfMemoryKills = min($0.peakOfMemoryKills ?? .max, death.peakMemory ?? 0) }
        }
        let isUnexpected = !child.wasReplaced || death.isOutOfMemory
        if isUnexpected, !isStopped, role != .helper {
            logUnexpectedExit(of: child, status: status, death: death)
        }

        let measurement = RunMeasurement(death, isExclusive: role == .tasks && kind.runsOneTaskPerChild)
        for job in child.jobs.values {
            job.record(measurement, in: child.fork)
            job.finish(.lost(status))
        }

        maintain()
        dispatch(role)
    }

    /// Removes a child from its group, and counts it if it was lost. The caller holds the lock.
    private func removeExitedChild(_ id: Int, role: PythonRole, from state: inout State) -> PythonChildGroup.Child? {
        guard let position = state[role].position(of: id) else { return nil }
        var child = state[role].removeChild(at: position)
        // A child that a revocation's signal has ended is not lost.
        if role == .tasks, kind.forks, child.hasSignalledJob { child.isRetiring = true }

        if !child.wasReplaced, role != .helper { state.counts.lost += 1 }
        let hasFailedToStart = !child.isRetiring && !child.isReady
        if hasFailedToStart { postponeStarts(&state) }
        return child
    }

    private func logUnexpectedExit(of child: PythonChildGroup.Child, status: String, death: ProcessDeath) {
        let name = "ForkPoolWorker-\(child.index + 1)"
        var line = "Process '\(name)' pid:\(child.fork.pid ?? 0) exited with '\(status)'"
        if !child.isReady { line += " while it was starting; tasks wait until a child has started" }
        if !death.sentence.isEmpty {
            line += "." + death.sentence
            if death.isOutOfMemory {
                line += " Raise the memory limit, or run fewer tasks at once."
                if kind.forks { line += " If a task leaks, set worker_max_memory_per_child." }
            }
        }
        logger.error("\(line)")
    }
}

extension PythonPool.State {
    fileprivate var oldMainsWithoutChildren: [PythonMainProcess] {
        let parents = groups.flatMap(\.children).map(\.main)
        return oldMains.filter { old in !parents.contains { $0 === old } }
    }
}
