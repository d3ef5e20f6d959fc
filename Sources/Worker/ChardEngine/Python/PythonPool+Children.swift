import ChardChildProcesses
import ChardIO
import ChardPython
import Logging
import Synchronization

/// Starts and replaces the children.
extension PythonPool {
    /// More fork orders could fill the main process's socket.
    private static let maxStarting = 64

    /// Replaces the children of the prefork pool, each when it is idle.
    package func restartChildren() {
        guard kind.forks else { return }
        state.withLock { Self.retire(PythonRole.taskRoles, &$0) }
        maintain()
    }

    func resize(to size: Int) {
        guard kind.forks else { return }
        state.withLock { state in
            state[.tasks].size = size
            state[.tasks].retireSurplus()
        }
        maintain()
    }

    static func retire(_ roles: [PythonRole], _ state: inout State) {
        for role in roles {
            for position in state[role].children.indices { state[role].children[position].isRetiring = true }
        }
    }

    /// Closes what has finished, and starts the children that are missing.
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

    /// Kills a child that only abandoned jobs keep alive. The app's shutdown handlers may take any time.
    private func watchExit(of child: PythonChildGroup.Child) async {
        guard kind.forks else { return }
        let hasTasks = !child.jobs.isEmpty
        try? await Task.sleep(for: hasTasks ? Self.exitLimit : Self.handlerLimit)
        let (isLeft, isDraining) = state.withLock { state in
            (PythonRole.taskRoles.contains { state[$0].position(of: child.id) != nil }, state.isDraining)
        }
        guard isLeft else { return }
        if hasTasks { return child.fork.kill() }
        // A shutdown reports this itself.
        guard !isDraining else { return }
        logger.warning(
            """
            the Python child \(child.fork.pid ?? 0) has not exited after \(Self.handlerLimit.secondsText) s; check \
            worker_process_shutdown
            """
        )
    }

    func startMissing(_ role: PythonRole, _ state: inout State) {
        guard let main = state.main, !state.isStopped, role == .helper || !state.isDraining,
            MonotonicTime.now >= state.nextStart
        else { return }
        let starting = state[role].children.count { !$0.isReady }
        for _ in 0..<max(0, min(state[role].missingCount, Self.maxStarting - starting)) {
            state.lastChild += 1
            let id = state.lastChild
            let index = state[role].freeIndex
            let callbacks = ForkServer.Callbacks(
                onFrame: { [self] in received($0, from: id, role) },
                onEnd: { [self] in exited(id, role, $0) }
            )
            do {
                let stacks = role == .helper ? nil : StackProbe()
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

    /// A slow start is allowed, but a child that hangs must not go unnoticed.
    private func reportIfSlow(_ id: Int, _ role: PythonRole) {
        Task { [weak self] in
            try? await Task.sleep(for: .seconds(60))
            guard let self, let child = state.withLock({ $0[role].children.first { $0.id == id && !$0.isReady } })
            else { return }
            guard let pid = child.fork.pid else {
                return logger.warning("the app's main process has not started a child after 60 s; check its bootsteps")
            }
            logger.warning("the Python child \(pid) is still starting after 60 s; check worker_process_init")
        }
    }

    private func postponeStarts(_ state: inout State) {
        guard MonotonicTime.now >= state.nextStart else { return }
        let delay = Duration.seconds(min(30, 1 << min(state.failedStarts, 5)))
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

    /// Flushing traces to a slow server must not hold up the next child.
    func finished(_ id: Int, _ role: PythonRole) {
        Task { [self] in
            try? await Task.sleep(for: .seconds(1))
            state.withLock { state in
                if let position = state[role].position(of: id) { state[role].children[position].hasFinished = true }
            }
            maintain()
        }
    }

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
            let name = "ForkPoolWorker-\(child.index + 1)"
            let hint = child.isReady ? "" : " while it was starting; tasks wait until a child has started"
            let recycling = kind.forks ? " If a task leaks, set worker_max_memory_per_child." : ""
            let advice = " Raise the memory limit, or run fewer tasks at once." + recycling
            let memory = death.sentence.isEmpty ? "" : "." + death.sentence + (death.isOutOfMemory ? advice : "")
            logger.error("Process '\(name)' pid:\(child.fork.pid ?? 0) exited with '\(status)'\(hint)\(memory)")
        }
        let measurement = RunMeasurement(death, isExclusive: role == .tasks && kind.runsOneTaskPerChild)
        for job in child.jobs.values {
            job.record(measurement, in: child.fork)
            job.finish(.lost(status))
        }
        maintain()
        dispatch(role)
    }

    // MARK: Status

    /// Why tasks cannot run; nil if they can.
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
            ((state[.tasks].children + state[.asyncTasks].children).count(where: \.takesJobs), state.counts)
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

    /// The processes that run tasks.
    package var processes: [Int32] {
        state.withLock { Set(($0[.tasks].children + $0[.asyncTasks].children).compactMap(\.fork.pid)).sorted() }
    }
}
