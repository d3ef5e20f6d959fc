import ChardChildProcesses
import ChardIO
import DequeModule
import Logging
import Synchronization

/// Starts, replaces and stops the loader and its children.
extension PythonPool {
    /// More fork orders could fill the loader's socket.
    private static let mostStarting = 64

    /// - Parameter onHelperReady: Called for each new helper.
    package func start(onHelperReady: @escaping @Sendable () -> Void) {
        state.withLock { $0.onHelperReady = onHelperReady }
        adopt(app.loader)
    }

    /// Forks children from this loader from now on. The others finish their jobs and exit.
    package func adopt(_ loader: PythonLoader) {
        let isStopped = state.withLock { state in
            if state.isStopped { return true }
            if let old = state.loader { state.oldLoaders.append(old) }
            state.loader = loader
            (state.failedStarts, state.nextStart) = (0, .now)
            Self.retire(PythonRole.allCases, &state)
            return false
        }
        guard !isStopped else { return loader.close() }
        loader.exit.onBegin { [self] in exited(loader) }
        maintain()
    }

    /// Replaces the children of the prefork pool, each when it is idle.
    package func restartChildren() {
        guard kind.forks else { return }
        state.withLock { Self.retire([.tasks, .asyncTasks], &$0) }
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

    private static func retire(_ roles: [PythonRole], _ state: inout State) {
        for role in roles {
            for position in state[role].children.indices { state[role].children[position].isRetiring = true }
        }
    }

    /// Closes what has finished, and starts the children that are missing.
    func maintain() {
        let (forks, loaders) = state.withLock { state in
            let forks = PythonRole.allCases.flatMap { state[$0].takeFinished() }
            for role in PythonRole.allCases { startMissing(role, &state) }
            let used = state.crews.flatMap(\.children).map(\.loader)
            let unused = state.oldLoaders.filter { old in !used.contains { $0 === old } }
            state.oldLoaders.removeAll { old in unused.contains { $0 === old } }
            return (forks, unused)
        }
        for loader in loaders { loader.close() }
        for fork in forks {
            fork.close()
            Task {
                try? await Task.sleep(for: Self.exitLimit)
                fork.kill()
            }
        }
    }

    private func startMissing(_ role: PythonRole, _ state: inout State) {
        guard let loader = state.loader, !state.isStopped, role == .helper || !state.isDraining,
            MonotonicTime.now >= state.nextStart
        else { return }
        // An old helper runs the app's shutdown handlers before a new one runs its startup handlers.
        if role == .helper, !state[role].children.isEmpty { return }
        let starting = state[role].children.count { !$0.isReady }
        for _ in 0..<max(0, min(state[role].size - state[role].activeCount, Self.mostStarting - starting)) {
            state.lastChild += 1
            let (id, index) = (state.lastChild, state[role].freeIndex)
            let callbacks = ForkServer.Callbacks(
                onFrame: { [self] in received($0, from: id, role) },
                onEnd: { [self] in exited(id, role, $0) }
            )
            do {
                let fork = try loader.server.fork(UInt32(index) << 8 | role.rawValue, callbacks)
                state[role].children.append(PythonCrew.Child(id: id, fork: fork, loader: loader, index: index))
                reportIfSlow(id, role)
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
            logger.warning(
                "the Python child \(child.fork.pid ?? 0) is still starting after 60 s; check worker_process_init"
            )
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
        let onHelperReady = state.withLock { state in
            if let position = state[role].position(of: id) { state[role].children[position].isReady = true }
            if role == .tasks { state.failedStarts = 0 }
            return state.onHelperReady
        }
        if role == .helper { onHelperReady() }
        handOut(role)
        maintain()
    }

    private func exited(_ id: Int, _ role: PythonRole, _ end: FramedChild.End) {
        let (child, isStopped) = state.withLock { state -> (PythonCrew.Child?, Bool) in
            guard let position = state[role].position(of: id) else { return (nil, state.isStopped) }
            let child = state[role].removeChild(at: position)
            if !child.isRetiring { state.counts.lost += 1 }
            if !child.isRetiring, !child.isReady { postponeStarts(&state) }
            return (child, state.isStopped)
        }
        guard let child else { return }
        let status =
            switch end {
            case .ended(let status): "\(status)"
            case .notStarted(let error): "\(error)"
            }
        if !child.isRetiring, !isStopped {
            let name = role == .helper ? "Helper" : "ForkPoolWorker-\(child.index + 1)"
            let hint = child.isReady ? "" : " while it was starting; tasks wait until a child has started"
            logger.error("Process '\(name)' pid:\(child.fork.pid ?? 0) exited with '\(status)'\(hint)")
        }
        for job in child.jobs.values { job.finish(.lost(status)) }
        maintain()
        handOut(role)
    }

    // MARK: The loader

    private func exited(_ loader: PythonLoader) {
        let isNeeded = state.withLock { state in
            guard state.loader === loader else { return false }
            state.loader = nil
            return !state.isStopped
        }
        guard isNeeded else { return }
        logger.error("the Python process that holds the app has exited; loading the app again")
        Task { [self] in await replaceLoader() }
    }

    private func replaceLoader() async {
        var delay = Duration.seconds(1)
        while state.withLock({ $0.loader == nil && !$0.isStopped }) {
            do {
                let loader = try await PythonLoader.start(app.program, .run)
                if loader.manifest != app.manifest {
                    logger.warning("the app's tasks or settings have changed; send HUP to apply the changes")
                }
                return adopt(loader)
            } catch {
                logger.error("\(error); trying again in \(delay.secondsText) s")
            }
            try? await Task.sleep(for: delay)
            delay = min(delay * 2, .seconds(30))
        }
    }

    // MARK: The end

    /// Lets the children run their shutdown handlers, then the helper, then the loader.
    package func stop() async {
        drain()
        for roles in [[PythonRole.tasks, .asyncTasks], [.helper]] {
            let busy = state.withLock { state in
                if roles == [.helper] { state.isStopped = true }
                Self.retire(roles, &state)
                return roles.flatMap { state[$0].children }.filter { !$0.jobs.isEmpty }.map(\.fork)
            }
            for fork in busy { fork.kill() }
            maintain()
            await wait { state in roles.allSatisfy { state[$0].children.isEmpty } }
        }
        state.withLock(\.loader)?.close()
        await wait { $0.loader == nil }
        kill()
    }

    private func wait(until isDone: (inout State) -> Bool) async {
        let end = ContinuousClock.now + Self.exitLimit
        while !state.withLock({ isDone(&$0) }), ContinuousClock.now < end {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Kills all Python processes at once.
    package func kill() {
        let (loaders, jobs) = state.withLock { state in
            state.isStopped = true
            state.onHelperReady = {}
            defer { for role in PythonRole.allCases { state[role].waiting = [] } }
            return (state.oldLoaders + [state.loader ?? app.loader], state.crews.flatMap(\.waiting))
        }
        for loader in loaders { loader.server.kill() }
        for job in jobs { job.finish(.withdrawn) }
    }

    // MARK: Looking

    /// Why tasks cannot run; nil if they can.
    package var problem: String? {
        state.withLock { state in
            if state.isDraining || state.crews.allSatisfy(\.isServing) { return nil }
            if state.loader == nil { return "the app is reloading; check the log if this persists" }
            return state.failedStarts > 0
                ? "Python child processes are exiting during startup; see the log"
                : "Python child processes are starting"
        }
    }

    /// Whether the missing children are expected to become ready.
    package var isStarting: Bool { state.withLock { $0.loader != nil && $0.failedStarts == 0 } }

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
