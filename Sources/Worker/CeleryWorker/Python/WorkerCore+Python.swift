import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// Involves the Python app in the worker's startup, shutdown and health checks.
extension WorkerCore {
    private enum PythonTiming {
        /// The wait for mingle is limited, because the broker may deny mingle's queue.
        static let mingleTimeout = Duration.seconds(5)
        /// When a slow startup reports readiness anyway. The app may take any time, but systemd waits only 90 s.
        static let readinessDelay = Duration.seconds(10)
        /// When a slow startup is logged.
        static let slowStartup = Duration.seconds(60)
        static let startupPollInterval = Duration.milliseconds(5)
        static let pingInterval = Duration.seconds(15)
        /// How long a task may take to respond to the signal of a cold shutdown.
        static let signalResponseTimeout = Duration.seconds(3)
        static let signalPollInterval = Duration.milliseconds(20)
        /// How long the runs of signalled tasks may take to end once their children are idle.
        static let signalledRunTimeout = Duration.seconds(2)
        /// How long the runs of killed tasks may take to end.
        static let killedRunTimeout = Duration.seconds(5)
    }

    /// The state of the broker connection that the app was last told of, or assumes.
    private enum ReportedConnection: Equatable {
        case connected(number: Int)
        case disconnected
        /// The app assumes the connection of its startup, but that has already been lost.
        case outdated
    }

    // MARK: Startup

    /// Starts the app's bootsteps and children. Returns when the children can take tasks or a shutdown has begun.
    func startPython() async {
        guard let pool = python?.pool else { return }
        logger.notice("\(pool.app.manifest.summary)\(versionNote)")
        // The note explains the default concurrency, which queues.yaml may have replaced.
        let container = pool.app.manifest.container
        if let note = container.note, container.concurrency == self.pool.size { logger.notice("\(note)") }

        suspend(for: .appStartup)
        let host = PythonPool.Host { [self] isCold in
            if isCold { coldShutdown.begin() }
            shutdown.begin()
        } answer: { [self] name, arguments in
            answerPython(name, arguments)
        } prepare: { [celeryBeat] loader in
            celeryBeat?.attach(to: loader)
        }
        await pool.start(host)
        _ = await waitDuringStartup { pool.hasChildren }
    }

    /// Waits for mingle, the consumer's bootsteps and `worker_ready`, and then consumes. Returns false if a shutdown
    /// has begun.
    func finishPythonStartup() async -> Bool {
        guard let pool = python?.pool else { return true }
        await waitForMingle()
        guard !shutdown.hasBegun else { return false }

        pool.connected()
        let reminder = Task { [logger] in try await Self.reportSlowStartup(to: logger) }
        defer { reminder.cancel() }
        guard await waitDuringStartup(until: { pool.isReady }) else { return false }

        resume(after: .appStartup)
        let isConsuming = Shutdown()
        broker.submit(.answer { isConsuming.begin() })
        return await waitDuringStartup { isConsuming.hasBegun }
    }

    private func waitForMingle() async {
        guard configuration.worker.mingle, configuration.worker.remoteControl else { return }
        let deadline = ContinuousClock.now + PythonTiming.mingleTimeout
        _ = await waitDuringStartup { control.hasMingled.load(ordering: .relaxed) || ContinuousClock.now > deadline }
    }

    /// Notifies the service manager and then warns, unless it is cancelled because the app has become ready.
    private static func reportSlowStartup(to logger: Logger) async throws {
        try await Task.sleep(for: PythonTiming.readinessDelay)
        ServiceManager.notifyReady()
        try await Task.sleep(for: PythonTiming.slowStartup - PythonTiming.readinessDelay)
        logger.warning("taking no tasks yet: the app's bootsteps and worker_ready receivers have run for 60 s")
    }

    var versionNote: String { appVersion.map { "; app version \($0)" } ?? "" }

    /// Polls `isDone`. Returns false if a shutdown begins first.
    func waitDuringStartup(until isDone: () -> Bool) async -> Bool {
        while !shutdown.hasBegun, !isDone() {
            guard (try? await Task.sleep(for: PythonTiming.startupPollInterval)) != nil else { return false }
        }
        return !shutdown.hasBegun
    }

    // MARK: Running

    /// Reports lost connections to the app, and checks that its main process responds, until the worker stops.
    func keepPythonInformed() async {
        guard let python else { return }
        let pings = Task { await pingUntilShutdown(python) }
        defer { pings.cancel() }

        var reported = currentConnection
        if reported == .disconnected { reported = .outdated }
        while await broker.connectionChanges.wait(until: { currentConnection != reported }), !shutdown.hasBegun {
            let current = currentConnection
            guard current != reported else { continue }
            if reported != .disconnected { python.pool.disconnected() }
            if current != .disconnected { python.pool.connected() }
            reported = current
        }
    }

    private var currentConnection: ReportedConnection {
        guard let number = broker.connectionNumber else { return .disconnected }
        return .connected(number: number)
    }

    /// Pings the main process of a prefork pool. In the other pools, a task or a debugger may hold up that process.
    private func pingUntilShutdown(_ python: PythonHelper) async {
        while python.pool.kind.forks {
            guard (try? await Task.sleep(for: PythonTiming.pingInterval)) != nil, !shutdown.hasBegun else { return }
            await python.notify("ping")
        }
    }

    var pythonVerdict: ProcessHealth.Verdict? {
        guard let pool = python?.pool else { return nil }
        guard let problem = pool.problem else { return .fine }
        return pool.isProblemMinor ? .impaired(problem) : .failing(problem)
    }

    // MARK: Shutdown

    func drainPython() {
        python?.pool.drain()
        python?.pool.beginShutdown(isCold: coldShutdown.hasBegun)
    }

    /// Waits for the app's cleanup, within the grace period of a shutdown that began at `start`.
    func stopPython(since start: ContinuousClock.Instant) async {
        let deadline = start + configuration.worker.gracePeriod
        let limitsThreads = restartsBesideThreads.load(ordering: .relaxed) && !ShutdownRequest.isMade
        await python?.pool.stop(limitsThreads: limitsThreads) {
            coldShutdown.hasBegun || ContinuousClock.now >= deadline
        }
        await celeryBeat?.finish()
    }

    /// Waits while the prefork pool's tasks handle the signal of a cold shutdown, as Celery does. Tasks that do not
    /// respond in time are ended.
    func waitForSignalledPythonTasks(until deadline: ContinuousClock.Instant) async {
        guard let pool = python?.pool, pool.busyChildCount > 0, .now < deadline else { return }
        logger.warning(
            """
            waiting for \(pool.busyChildCount.counted("task")) to handle the signal; send INT or QUIT again to exit \
            at once
            """
        )

        let responseDeadline = ContinuousClock.now + PythonTiming.signalResponseTimeout
        while pool.busyChildCount > 0, .now < deadline {
            guard (try? await Task.sleep(for: PythonTiming.signalPollInterval)) != nil else { break }
            for run in runs.running.all where .now > responseDeadline && pool.isUnresponsive(run) {
                settlement.end(run, .shutdown, as: .interrupted)
            }
        }
        await changes.wait(atMost: PythonTiming.signalledRunTimeout) { runs.running.count == 0 }
    }

    /// Kills the tasks that ignore a cold shutdown, while the main process can still store their state.
    func killPythonTasks() async {
        for run in runs.running.all where run.known.rules.isPython { settlement.end(run, .shutdown, as: .interrupted) }
        await changes.wait(atMost: PythonTiming.killedRunTimeout) {
            !runs.running.all.contains(where: \.known.rules.isPython)
        }
    }
}
