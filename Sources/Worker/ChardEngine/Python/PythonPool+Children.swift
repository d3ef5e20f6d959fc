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

    /// Replaces the children of the prefork pool, each when it is idle.
    package func restartChildren() {
        guard kind.forks else { return }
        state.withLock { Self.retire(PythonRole.taskRoles, &$0) }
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

    /// Marks all children of these roles as retiring.
    static func retire(_ roles: [PythonRole], _ state: inout State) {
        for role in roles {
            for position in state[role].children.indices { state[role].children[position].isRetiring = true }
        }
    }

    /// Closes the children and old main processes that have finished, and starts the children that are missing.
    func maintain() {
        let (finished, unused) = state.withLock { state in
            let finished = PythonRole.allCases.flatMap { state[$0].takeFinished() }
            for role in PythonRole.allCases { startMissing(role, &state) }
            let used = state.groups.flatMap(\.children).map(\.main)
            return (finished, state.oldMains.filter { old in !used.contains { $0 === old } })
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
    func startMissing(_ role: PythonRole, _ state: inout State) {
        guard let main = state.main, !state.isStopped, role == .helper || !state.isDraining,
            MonotonicTime.now >= state.nextStart
        else { return }

        let starting = state[role].children.count { !$0.isReady }
        for _ in 0..<max(0, min(state[role].missingCount, Self.maxStarting - starting)) {
            state.lastChildID += 1
            let id = state.lastChildID
            let index = state[role].freeIndex
            let callbacks = ForkServer.Callbacks(
                onFrame: { [self] in received($0, from: id, role) },
                onEnd: { [self] in exited(id, role, $0) }
            )
            do {
                let stacks = role == .helper ? nil : StackProbe()
                // The low byte is the role, and the others are the process index.
                let argument = UInt32(index) << 8 | role.rawValue
                let fork = try main.loader.server.fork(argument, side: stacks?.socket, callbacks)
                state[role].children.append(.init(id: id, fork: fork, main: main, index: index, stacks: stacks))
                if role != .helper { reportIfSlow(id, role) }
            } catch {
                logger.error("\(error); trying again")
                return postponeStarts(&state)
            }
        }
    }

    /// Logs a warning if a child is not ready after a minute. The child may still finish starting.
    private func reportIfSlow(_ id: Int, _ role: PythonRole) {
        Task { [weak self] in
            try? await Task.sleep(for: .seconds(60))
            guard let self else { return }
            let child = state.withLock { state in state[role].children.first { $0.id == id && !$0.isReady } }
            guard let child else { return }
            guard let pid = child.fork.pid else {
                return logger.warning("the app's main process has not started a child after 60 s; check its bootsteps")
            }
            logger.warning("the Python child \(pid) is still starting after 60 s; check worker_process_init")
        }
    }

    /// Delays the next fork after a failed start, with exponential backoff.
    private func postponeStarts(_ state: inout State) {
        guard MonotonicTime.now >= state.nextStart else { return }
        let delay = Duration.seconds(min(Self.maxStartDelaySeconds, 1 << min(state.failedStarts, 5)))
        state.failedStarts += 1
        state.nextStart = MonotonicTime.now.advanced(by: delay)
        Task { [self] in
            try? await Task.sleep(for: delay + .milliseconds(1))
            maintain()
        }
    }

    func becameReady(_ id: Int, _ role: PythonRole) {
        let size = whyMemoryIsUnguarded != nil || role == .helper ? nil : initialSize(of: id, role)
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
    func finished(_ id: Int, _ role: PythonRole) {
        Task { [self] in
            try? await Task.sleep(for: .seconds(1))
            state.withLock { state in
                if let position = state[role].position(of: id) { state[role].children[position].hasFinished = true }
            }
            maintain()
        }
    }

    /// Removes a child that has exited, fails its jobs, and starts its replacement.
    private func exited(_ id: Int, _ role: PythonRole, _ end: FramedChild.End) {
        let (child, isStopped) = state.withLock { state -> (PythonChildGroup.Child?, Bool) in
            guard let position = state[role].position(of: id) else { return (nil, state.isStopped) }
            var child = state[role].removeChild(at: position)
            // A revocation's signal may end the child.
            if role == .tasks, kind.forks, child.jobs.values.contains(where: { $0.state.withLock(\.signal) != nil }) {
                child.isRetiring = true
            }
            if !child.wasReplaced, role != .helper { state.counts.lost += 1 }
            if !child.isRetiring, !child.isReady { postponeStarts(&state) }
            return (child, state.isStopped)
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
        if !child.wasReplaced || death.isOutOfMemory, !isStopped, role != .helper {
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

    // MARK: Status

    /// Why tasks cannot run, or nil if they can.
    package var problem: String? {
        state.withLock { state in
            if state.isDraining { return nil }
            if state.main == nil { return "the app is reloading; check the log if this persists" }
            if let since = state.blockedSince, kind.forks { return Self.blockedText(since: since) }
            if state.groups.allSatisfy(\.isServing) {
                return state[.helper].isHeld ? "the app's bootsteps and worker_ready receivers have not finished" : nil
            }
            return state.failedStarts > 0
                ? "Python child processes are exiting during startup; see the log"
                : "Python child processes are starting"
        }
    }

    /// Whether every kind of task has a child.
    package var hasChildren: Bool { state.withLock { $0.groups.allSatisfy(\.isServing) } }

    /// Whether the ``problem`` is expected to pass, and has not held up tasks for long.
    package var isProblemMinor: Bool {
        state.withLock { state in
            let holdsUpWork = !state[.helper].waiting.isEmpty || !state.groups.allSatisfy(\.isServing)
            return state.main != nil && state.failedStarts == 0 && (state.blockedSince == nil || !holdsUpWork)
        }
    }

    package var metrics: [HealthMetric] {
        let (ready, counts) = state.withLock { state in
            let children = state[.tasks].children + state[.asyncTasks].children
            return (children.count(where: \.takesJobs), state.counts)
        }
        return [
            HealthMetric("chard_worker_python_children", "Python children that accept tasks", Double(ready)),
            HealthMetric(
                "chard_worker_python_children_ended_total",
                isCounter: true,
                "Python children that crashed (lost) or reached their task or memory limit (recycled)",
                [([("reason", "lost")], Double(counts.lost)), ([("reason", "recycled")], Double(counts.recycled))]
            ),
        ]
    }

    /// The IDs of the processes that run tasks.
    package var processes: [Int32] {
        state.withLock { Set(($0[.tasks].children + $0[.asyncTasks].children).compactMap(\.fork.pid)).sorted() }
    }
}
