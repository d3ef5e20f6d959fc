import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// Starts and replaces the app's main process.
extension PythonPool {
    /// What the main process needs from the worker.
    package struct Host: Sendable {
        /// The app has begun a shutdown, or its startup has failed.
        var stop: @Sendable (_ isCold: Bool) -> Void
        /// Handles the calls that read or change the worker's state.
        var answer: @Sendable (_ name: String, _ arguments: CeleryMap) -> CeleryValue?
        /// Called for each main process, before its bootsteps start.
        var prepare: @Sendable (PythonLoader) -> Void

        package init(
            stop: @escaping @Sendable (_ isCold: Bool) -> Void,
            answer: @escaping @Sendable (_ name: String, _ arguments: CeleryMap) -> CeleryValue?,
            prepare: @escaping @Sendable (PythonLoader) -> Void
        ) {
            self.stop = stop
            self.answer = answer
            self.prepare = prepare
        }
    }

    /// After this time, a handler of the app is reported as slow.
    static let handlerLimit = Duration.seconds(60)
    /// How often the worker checks whether an old main process has run its shutdown handlers.
    private static let retirementPollInterval = Duration.milliseconds(5)
    /// The first and the longest delay between two attempts to load the app again.
    private static let reloadDelays = Duration.seconds(1)...Duration.seconds(30)

    /// The calls of a main process that report its own progress. The ``Host`` handles all others.
    private enum LifecycleCall: String {
        case ready, stopping, stopped
    }

    /// Starts the app's bootsteps and the first children, in the process that has loaded the app.
    package func start(_ host: Host) async {
        state.withLock { $0.host = host }
        await adopt(app.loader)
    }

    /// Makes `loader` the main process, after the current one has run its shutdown handlers. The children of the old
    /// process finish their tasks and exit.
    package func adopt(_ loader: PythonLoader) async {
        let main = PythonMainProcess(loader)
        do {
            try main.acceptCalls { [self] main, name, arguments in handleCall(name, arguments: arguments, from: main) }
        } catch {
            logger.error("starting the app's main process: \(error)")
            loader.server.kill()
        }
        state.withLock(\.host)?.prepare(loader)

        while let old = state.withLock({ vacateOrInstall(main, in: &$0) }) { await retire(old) }
        guard state.withLock({ $0.main === main }) else { return loader.server.kill() }
        loader.exit.onBegin { [self] in mainProcessExited(main) }
    }

    /// Takes the current main process out of service and returns it. If there is none, starts `main` and returns nil.
    private func vacateOrInstall(_ main: PythonMainProcess, in state: inout State) -> PythonMainProcess? {
        guard !state.isStopped else { return nil }
        for role in PythonRole.allCases { state[role].isHeld = !state.isDraining }
        state.retire(PythonRole.allCases)
        if let old = state.main.take() {
            state.oldMains.append(old)
            return old
        }

        state.main = main
        state.appVersion = main.loader.appVersion
        state.failedStarts = 0
        state.nextStart = .now
        // During a shutdown, the new process only serves requests.
        if state.isDraining { main.stop() }
        main.send(.start, UInt32(clamping: settings.maxBodySize))
        for role in PythonRole.allCases { startMissingChildren(of: role, in: &state) }
        main.send(.poolStarted)
        if let heartbeat = state.heartbeatMilliseconds { main.send(.connected, heartbeat) }
        return nil
    }

    /// Stops an old main process, and waits up to ``handlerLimit`` for its shutdown handlers.
    private func retire(_ old: PythonMainProcess) async {
        old.stop()
        old.send(.poolStopped)
        maintain()
        let deadline = ContinuousClock.now + Self.handlerLimit
        while !old.hasExited, !old.state.withLock(\.hasStopped) {
            guard ContinuousClock.now < deadline else {
                let limit = Self.handlerLimit.secondsText
                return logger.error("the old code's shutdown handlers are still running after \(limit) s; not waiting")
            }
            guard (try? await Task.sleep(for: Self.retirementPollInterval)) != nil else { return }
        }
    }

    /// Lets an old main process exit after its last child, and kills it if that takes longer than ``handlerLimit``.
    func close(_ old: PythonMainProcess) {
        guard old.close() else { return }
        let timer = Task { [logger] in
            try await Task.sleep(for: Self.handlerLimit)
            logger.error(
                "killing the old code's main process: its cleanup has taken \(Self.handlerLimit.secondsText) s"
            )
            old.loader.server.kill()
        }
        old.loader.exit.onBegin { [self] in
            timer.cancel()
            state.withLock { $0.oldMains.removeAll { $0 === old } }
        }
    }

    /// The version of the code that new tasks run.
    package var appVersion: String? { state.withLock(\.appVersion) }

    /// The IDs of the current main process, and of those with older code that have not exited.
    package var mainProcesses: [Int32] {
        let mains = state.withLock { [$0.main].compactMap(\.self) + $0.oldMains }
        return mains.compactMap(\.loader.server.pid)
    }

    /// Passes on a signal that the app may have a handler for.
    package func forward(_ signal: Int32) {
        guard let main = state.withLock(\.main), main.state.withLock(\.isReady) else { return }
        main.loader.server.signal(signal)
    }

    // MARK: The broker connection

    /// Starts the consumer's bootsteps, and sends `worker_ready` the first time.
    package func connected() {
        let milliseconds = settings.heartbeat ? max(1, settings.heartbeatInterval.secondsValue * 1000) : 0
        let heartbeat = UInt32(clamping: Int(milliseconds))
        state.withLock { state in
            state.heartbeatMilliseconds = heartbeat
            state.main?.send(.connected, heartbeat)
        }
    }

    /// Stops the consumer's bootsteps, as Celery does when it has lost its connection.
    package func disconnected() {
        state.withLock { state in
            state.heartbeatMilliseconds = nil
            state.main?.send(.disconnected)
        }
    }

    /// Whether `start` has been called.
    package var hasStarted: Bool { state.withLock { $0.host != nil } }

    /// Whether the app's startup code has finished.
    package var isReady: Bool { state.withLock(\.main)?.state.withLock(\.isReady) ?? false }

    /// Whether the worker or the app has begun a shutdown, so that no more tasks start.
    var isStopping: Bool {
        let (isDraining, main) = state.withLock { ($0.isDraining, $0.main) }
        return isDraining || main?.state.withLock(\.isStopping) == true
    }

    // MARK: Calls

    private func handleCall(_ name: String, arguments: CeleryMap, from main: PythonMainProcess) -> CeleryValue? {
        let (isCurrent, host) = state.withLock { ($0.main === main, $0.host) }
        guard let call = LifecycleCall(rawValue: name) else { return host?.answer(name, arguments) }

        switch call {
        case .ready:
            let recordsSpans = arguments["is_instrumented"]?.boolValue ?? false
            if recordsSpans { isInstrumented.store(true, ordering: .relaxed) }
            main.state.withLock { $0.isReady = true }
            releaseJobs(ifCurrent: main)
        case .stopping:
            main.state.withLock { $0.isStopping = true }
            guard isCurrent else { break }
            // Tasks are held before the call returns, so that none starts after the app has asked for a shutdown.
            holdTasks()
            host?.stop(arguments["cold"]?.boolValue ?? false)
        case .stopped:
            main.state.withLock { $0.hasStopped = true }
        }
        return nil
    }

    /// Lets the jobs start that have waited for a main process to become ready.
    private func releaseJobs(ifCurrent main: PythonMainProcess) {
        state.withLock { state in
            guard state.main === main else { return }
            for role in PythonRole.allCases { state[role].isHeld = false }
        }
        for role in PythonRole.allCases { dispatch(role) }
    }

    private func holdTasks() {
        state.withLock { state in
            for role in PythonRole.taskRoles { state[role].isHeld = true }
        }
    }

    // MARK: Failures

    /// Handles the exit of a main process. The current one is replaced, unless its startup code has failed.
    private func mainProcessExited(_ main: PythonMainProcess) {
        let (isReady, isStopping) = main.state.withLock { ($0.isReady, $0.isStopping) }
        let status = main.loader.exitStatus ?? .code(1)
        // Another process would fail in the same startup code, unless this one replaced a working one and was killed.
        let hasFailed = !isReady && (main.loader === app.loader || status != .signal(SignalName.kill))

        let (isNeeded, host) = state.withLock { state -> (Bool, Host?) in
            guard state.main === main else { return (false, nil) }
            state.main = nil
            if isStopping || hasFailed, !state.isKilled { state.exitStatus = PythonExit(status).status }
            return (!state.isStopped, state.host)
        }
        guard isNeeded else { return }

        guard !hasFailed else {
            logger.error("\(PythonExit(status))")
            kill()
            host?.stop(false)
            return
        }
        logger.error("the app's main process exited with \(status); loading the app again")
        Task { [self] in await reloadApp() }
    }

    /// Reports a request that has taken too long. The app's code may still finish, so only the decoding of a
    /// message is interrupted.
    func reportBlocked(since: MonotonicTime) {
        let main = state.withLock { state in
            state.blockedSince = since
            return state.main
        }
        logger.warning("\(Self.blockedText(since: since)); its stack follows")
        main?.printStack()
        main?.interruptDecoding()
    }

    /// Records that the request which `reportBlocked` has reported has ended.
    func clearBlocked(since: MonotonicTime) {
        state.withLock { state in
            if state.blockedSince == since { state.blockedSince = nil }
        }
    }

    static func blockedText(since: MonotonicTime) -> String {
        let seconds = MonotonicTime.now.nanoseconds(since: since) / 1_000_000_000
        return "the app's code has blocked its main process for \(seconds) s"
    }

    /// Loads the app in a new main process, and retries with exponential backoff until that succeeds.
    private func reloadApp() async {
        var delay = Self.reloadDelays.lowerBound
        let isNeeded = { self.state.withLock { $0.main == nil && !$0.isStopped } }
        while isNeeded() {
            do {
                let loader = try await PythonLoader.start(app.program, .run)
                if loader.manifest != app.manifest {
                    logger.warning("the app's tasks or settings have changed; send HUP to apply the changes")
                }
                return await adopt(loader)
            } catch {
                logger.error("\(error); trying again in \(delay.secondsText) s")
            }
            try? await Task.sleep(for: delay)
            delay = min(delay * 2, Self.reloadDelays.upperBound)
        }
    }
}
