public import ArgumentParser
import ChardPython
import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import UnixSignals

/// `chard worker`: consumes queues until TERM or Ctrl-C. The options are those of `celery worker`.
public struct WorkerCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "worker",
        abstract: "Run a worker.",
        discussion: """
            With -A, the worker runs the tasks of your Celery app. It accepts the options of `celery worker`, \
            including your app's own, and their variables, such as CELERY_WORKER_CONCURRENCY.

            TERM or Ctrl-C starts a warm (graceful) shutdown: the worker stops consuming, requeues the tasks that \
            have not started, and lets running tasks finish. QUIT or a second Ctrl-C starts a cold shutdown, which \
            stops running tasks. Set REMAP_SIGTERM=SIGQUIT to treat TERM as QUIT. HUP reloads the app's code, or \
            restarts a worker without -A. USR1 logs the running tasks.

            EXAMPLES:
              # Run the tasks of the app `shop`
              chard -A shop worker -l info
              # Consume two queues with eight child processes, and send task events
              chard -A shop worker -Q orders,emails -c 8 -E
              # Run beside a Celery worker on the same host
              chard -A shop worker -n chard@%h
              # In development: also send periodic tasks, and reload changed code
              chard -A shop worker -B --reload
            """
    )

    @OptionGroup(title: SettingsOptions.title) public var settings: SettingsOptions
    @Option(
        name: [.customShort("Q", allowingJoined: true), .long],
        help: "Queues to consume, separated by commas. Default: all queues in queues.yaml and, with -A, the app's."
    )
    public var queues: String?
    @Option(name: [.customShort("X", allowingJoined: true), .long], help: "Queues not to consume.")
    public var excludeQueues: String?
    @Option(
        name: [.customShort("n", allowingJoined: true), .long],
        help: "Node name. %h is the full host name, %n its first part, %d its domain. Default: celery@%h."
    )
    public var hostname: String?
    @Option(
        name: [.customShort("c", allowingJoined: true), .long],
        help: "Maximum number of tasks that run at once, across all queues. Default with -A: one per core."
    )
    public var concurrency: Int?
    @Option(
        name: [.customShort("P", allowingJoined: true), .long],
        help: "With -A, the pool: prefork, threads, solo or gevent. Default: prefork.",
        completion: .list(["prefork", "threads", "solo", "gevent"])
    )
    public var pool: String?
    @Option(help: "Maximum and minimum concurrency, e.g. 16,2. The worker scales between them with the load.")
    public var autoscale: String?
    @Option(help: "Number of messages to prefetch per slot.")
    public var prefetchMultiplier: Int?
    @Option(
        name: [.customShort("l", allowingJoined: true), .long],
        help: """
            Log level: debug, info, warning, error or critical. Default: info, or with -A warning plus the lines about \
            startup and shutdown.
            """
    )
    public var loglevel: String?
    @Option(help: "Log format: text (like Celery), json or logfmt. Default: worker.log_format.")
    public var logFormat: String?
    @Flag(name: [.customShort("E"), .customLong("task-events"), .customLong("events")], help: "Send task events.")
    public var taskEvents = false
    @Flag(name: [.customShort("B"), .long], help: "Also send periodic tasks, like `chard beat`.")
    public var beat = false
    @Option(help: "Hard time limit in seconds. A task that exceeds it fails with TimeLimitExceeded.")
    public var timeLimit: String?
    @Option(help: "Soft time limit in seconds. A Python task then gets SoftTimeLimitExceeded.")
    public var softTimeLimit: String?
    @Option(help: "Replace a child process after this many tasks.")
    public var maxTasksPerChild: Int?
    @Option(help: "Replace a child process after its current task if it uses more than this many KiB of memory.")
    public var maxMemoryPerChild: Int?
    @Flag(name: [.customLong("purge"), .customLong("discard")], help: "Purge the queues before starting.")
    public var purge = false
    @Flag(help: "With -A, reload the app when one of its Python files changes. Meant for development.")
    public var reload = false
    @Flag(help: "Do not listen to other workers' heartbeats.") public var withoutGossip = false
    @Flag(help: "Do not ask other workers for revoked tasks at startup.") public var withoutMingle = false
    @Flag(help: "Send no heartbeats. Monitors will show the worker as offline.") public var withoutHeartbeat = false
    @Option(help: "Seconds between heartbeats. Default: 2.") public var heartbeatInterval: String?
    @Option(name: [.customShort("O", allowingJoined: true)], help: .hidden) public var optimization: String?
    @OptionGroup(title: DaemonOptions.title) var python: PythonWorkerOptions
    @OptionGroup(title: DaemonOptions.title) var daemon: DaemonOptions

    public init() {}

    public func run() async throws {
        let celery = Celery(configuration: try WorkerConfiguration.load(overrides: overrides))
        try await run(celery)
    }

    /// What the command line says, to be laid over queues.yaml.
    public var overrides: ConfigurationOverrides {
        var overrides = settings.overrides
        overrides.queues = queues
        overrides.excludeQueues = excludeQueues
        overrides.hostname = hostname
        overrides.concurrency = concurrency
        overrides.autoscale = autoscale
        overrides.prefetchMultiplier = prefetchMultiplier
        overrides.logLevel = loglevel
        overrides.logFormat = logFormat
        overrides.taskEvents = taskEvents ? true : nil
        overrides.heartbeat = withoutHeartbeat ? false : nil
        overrides.heartbeatInterval = heartbeatInterval
        overrides.gossip = withoutGossip ? false : nil
        overrides.mingle = withoutMingle ? false : nil
        overrides.timeLimit = timeLimit
        overrides.softTimeLimit = softTimeLimit
        overrides.maxTasksPerChild = maxTasksPerChild
        overrides.maxMemoryPerChild = maxMemoryPerChild
        return overrides
    }

    /// Runs a worker for `celery` until a signal, then ends it warmly. Its `companion` answers health checks and registers it, as
    /// module Cluster's does.
    public func run(_ celery: Celery, companion: (any ProcessCompanion)? = nil) async throws {
        try await run(celery, companion: companion, services: [])
    }

    /// The last two parameters are those of `WorkerRuntime.run`.
    package func run(
        _ celery: Celery,
        companion: (any ProcessCompanion)?,
        services: [any Service],
        isChard: Bool = false
    ) async throws {
        celery.startTraces()
        try await WorkerRuntime.prepare(celery, companion: companion)
        if let pool {
            celery.logger.warning(
                """
                -P \(pool) has no effect: tasks run on threads, or in child processes with `pool: processes`; use -c \
                1 to run one task at a time
                """
            )
        }
        if reload, celery.configuration.python == nil {
            throw ValidationError("--reload needs a Python app; name it with -A")
        }
        if reload, purge {
            throw ValidationError("--purge would delete messages at each restart by --reload; run `chard purge` first")
        }
        if purge { try await dropWaiting(celery) }
        let runtime = try WorkerRuntime(celery, companion: companion, sendsPeriodicTasks: beat)
        let worker = runtime.worker
        let decisions = Decisions()
        let signals = Task { [logger = celery.logger] in await Self.obeySignals(worker, decisions, logger) }
        let renewal = Task { if await worker.core.needsRestart() { kill(celery.processID, SIGHUP) } }
        defer {
            signals.cancel()
            renewal.cancel()
        }
        try await runtime.run(services: services, isChard: isChard)
        let (restarts, exitCode) = decisions.value.withLock { ($0.restarts, $0.exitCode) }
        let appStatus = worker.core.python?.pool.exitStatus ?? 0
        if restarts, appStatus == 0 { await celery.restartProgram() }
        if appStatus != 0, !ShutdownRequest.isMade, let sources = PythonApp.current?.sources,
            await sources.waitForFix(isOver: { ShutdownRequest.isMade })
        {
            await celery.restartProgram()
        }
        celery.close()
        if appStatus != 0 { throw ExitCode(appStatus) }
        if exitCode != 0 { throw ExitCode(exitCode) }
    }

    private final class Decisions: Sendable {
        let value = Mutex(ShutdownSignals(remapsTerm: WorkerCommand.remapsTerm))
    }

    /// `REMAP_SIGTERM=SIGQUIT`: what stops containers sends TERM only.
    private static var remapsTerm: Bool { ProcessInfo.processInfo.environment["REMAP_SIGTERM"] == "SIGQUIT" }

    private static func obeySignals(
        _ worker: Worker,
        _ decisions: Decisions,
        _ logger: Logger
    ) async {
        // One reload at a time, and beside the other signals: importing an app may take long.
        let (reloads, reload) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let reloading = Task {
            for await _ in reloads {
                guard await worker.core.reloadPython() else {
                    worker.core.resume(after: .reload)
                    continue
                }
                if decisions.value.withLock({ $0.receive(.hup) }) == .warm { worker.stop() }
            }
        }
        let watching = Task { await worker.core.watchSources { reload.yield() } }
        defer {
            reloading.cancel()
            watching.cancel()
        }
        let hadTerminal = isatty(STDOUT_FILENO) != 0
        let obey: @Sendable (UnixSignal, _ isForwarded: Bool) -> Void = { signal, isForwarded in
            // As under Celery, closing the terminal must not leave the app running in the background.
            let isHangUp = signal == .sighup && worker.core.python != nil && hadTerminal && isatty(STDOUT_FILENO) == 0
            let signal = isHangUp ? .sigterm : signal
            guard let known = ShutdownSignals.Signal(signal) else {
                worker.core.python?.pool.forward(signal.rawValue)
                return signal == .sigusr1 ? worker.logRunning() : ()
            }
            if known == .hup, worker.core.python != nil {
                reload.yield()
            } else if decisions.value.withLock({ $0.isNew(known, isForwarded: isForwarded) }) {
                shutDown(worker, for: known, number: signal.rawValue, decisions, logger)
            }
        }
        let trapped: [UnixSignal] =
            [.sigterm, .sigint, .sigquit, .sighup, .sigusr1] + (worker.core.python == nil ? [] : [.sigusr2])
        worker.core.onPythonSignal.withLock { handler in
            handler = { number in for signal in trapped where signal.rawValue == number { obey(signal, true) } }
        }
        defer { worker.core.onPythonSignal.withLock { $0 = nil } }
        for await signal in await UnixSignalsSequence(trapping: trapped) { obey(signal, false) }
    }

    private static func shutDown(
        _ worker: Worker,
        for signal: ShutdownSignals.Signal,
        number: Int32,
        _ decisions: Decisions,
        _ logger: Logger
    ) {
        if signal != .hup { ShutdownRequest.make() }
        let (action, exitCode) = decisions.value.withLock { ($0.receive(signal), $0.exitCode) }
        if action == .warm || action == .cold {
            worker.core.python?.pool.beginShutdown(isCold: action == .cold, signal: number, exitCode: exitCode)
        }
        switch action {
        case .none: break
        case .warm:
            if signal == .int {
                logger.notice(
                    "worker: Hitting Ctrl+C again will initiate cold shutdown, terminating all running tasks!"
                )
            }
            worker.stop()
        case .cold:
            logger.warning("worker: Cold shutdown (MainProcess): stopping running tasks")
            worker.stopCold()
        case .exit:
            logger.critical("worker: exiting immediately; the broker will requeue unfinished messages")
            Foundation.exit(1)
        }
    }

    private func dropWaiting(_ celery: Celery) async throws {
        for queue in celery.configuration.allConsumedQueues {
            let count = try await celery.purge(queue.name) + celery.purgeParked(of: queue.name)
            celery.logger.notice("purge: Erased \(count.counted("message")) from the queue \(queue.name).")
        }
    }
}

extension ShutdownSignals.Signal {
    fileprivate init?(_ signal: UnixSignal) {
        switch signal {
        case .sigterm: self = .term
        case .sigint: self = .int
        case .sigquit: self = .quit
        case .sighup: self = .hup
        default: return nil
        }
    }
}
