public import ArgumentParser
import Foundation
import Logging
import Synchronization
import UnixSignals

/// `chard worker`: consumes queues until TERM or Ctrl-C. The options are those of `celery worker`.
public struct WorkerCommand: AsyncParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "worker",
        abstract: "Run a worker.",
        discussion: """
            TERM or Ctrl-C ends it warmly: it stops consuming, gives back what has not started, and finishes what runs. \
            A second Ctrl-C, or QUIT, stops what runs; the broker then delivers its messages again. HUP restarts the \
            worker, USR1 logs what it is doing. REMAP_SIGTERM=SIGQUIT makes TERM mean QUIT.

            With -A APP it runs the tasks of a Python Celery app, and also takes the options of `celery worker`, such as \
            --pool, --include, --logfile, --pidfile and --uid. \
            --python names the interpreter (default: the active virtualenv), and --async-concurrency limits how many \
            `async def` tasks run at once (default: 100). With -A, HUP reloads the app's code and restarts only if it must.
            """
    )

    @OptionGroup public var settings: SettingsOptions
    @Option(
        name: [.customShort("Q", allowingJoined: true), .long],
        help: "Queues to consume, separated by commas. Default: all of queues.yaml."
    )
    public var queues: String?
    @Option(name: [.customShort("X", allowingJoined: true), .long], help: "Queues not to consume.")
    public var excludeQueues: String?
    @Option(
        name: [.customShort("n", allowingJoined: true), .long],
        help: "Node name; %h host, %n its first part, %d its domain. Default: celery@%h."
    )
    public var hostname: String?
    @Option(name: [.customShort("c", allowingJoined: true), .long], help: "Tasks that run at once over all queues.")
    public var concurrency: Int?
    @Option(help: "Largest and smallest number of tasks that run at once, e.g. 16,2; grows and shrinks with the work.")
    public var autoscale: String?
    @Option(help: "Messages fetched ahead per slot.")
    public var prefetchMultiplier: Int?
    @Option(name: [.customShort("l", allowingJoined: true), .long], help: "debug, info, warning, error or critical. Default: info.")
    public var loglevel: String?
    @Option(help: "text (as Celery), json or logfmt. Default: worker.log_format.")
    public var logFormat: String?
    @Flag(name: [.customShort("E"), .customLong("task-events"), .customLong("events")], help: "Send task events.")
    public var taskEvents = false
    @Flag(name: [.customShort("B"), .long], help: "Send periodic tasks as well, as `chard beat` does.")
    public var beat = false
    @Option(help: "Seconds after which a task fails as TimeLimitExceeded.")
    public var timeLimit: String?
    @Option(help: "Seconds after which a task is cancelled.")
    public var softTimeLimit: String?
    @Option(help: "Tasks after which a child process is replaced.")
    public var maxTasksPerChild: Int?
    @Option(help: "KiB of memory beyond which a child process is replaced after its task.")
    public var maxMemoryPerChild: Int?
    @Flag(name: [.customLong("purge"), .customLong("discard")], help: "Drop all waiting messages of the queues first.")
    public var purge = false
    @Flag(help: "Do not listen to other workers' heartbeats.") public var withoutGossip = false
    @Flag(help: "Do not ask other workers what is revoked.") public var withoutMingle = false
    @Flag(help: "Send no heartbeats: monitors will take the worker for dead.") public var withoutHeartbeat = false
    @Option(help: "Seconds between heartbeats. Default: 2.") public var heartbeatInterval: String?
    @Option(name: [.customShort("P", allowingJoined: true), .long], help: .hidden) public var pool: String?
    @Option(name: [.customShort("O", allowingJoined: true)], help: .hidden) public var optimization: String?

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
        celery.startTraces()
        try await PoolServer.serveIfChild(celery)
        await companion?.prepare()
        for warning in celery.configuration.warnings { celery.logger.warning("\(warning)") }
        if let pool {
            celery.logger.warning(
                "-P \(pool) has no effect: bodies run on threads, or with `pool: processes` in processes; -c 1 runs one at a time"
            )
        }
        if purge { try await dropWaiting(celery) }
        let worker = try Worker(celery)
        let beat = beat ? try Beat(celery) : nil
        do { try await companion?.begin(worker) } catch {
            await companion?.end()
            throw error
        }
        worker.onStop { Task { await companion?.withdraw() } }
        let beating = Task { await beat?.run() }
        let decisions = Decisions()
        let signals = Task { [logger = celery.logger] in await Self.obeySignals(worker, decisions, logger) }
        let renewal = Task { if await worker.core.hasNewSecret() { kill(celery.processID, SIGHUP) } }
        defer {
            signals.cancel()
            renewal.cancel()
        }
        do {
            try await worker.run()
        } catch {
            beat?.stop()
            await companion?.end()
            await celery.flushTraces()
            throw error
        }
        beat?.stop()
        await beating.value
        await companion?.end()
        await celery.flushTraces()
        let (restarts, exitCode) = decisions.value.withLock { ($0.restarts, $0.exitCode) }
        if restarts { await celery.restartProgram() }
        celery.close()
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
            for await _ in reloads where await worker.core.reloadPython() {
                if decisions.value.withLock({ $0.receive(.hup) }) == .warm { worker.stop() }
            }
        }
        defer { reloading.cancel() }
        for await signal in await UnixSignalsSequence(trapping: .sigterm, .sigint, .sigquit, .sighup, .sigusr1) {
            guard let known = ShutdownSignals.Signal(signal) else {
                worker.logRunning()
                continue
            }
            if known == .hup, worker.core.python != nil {
                reload.yield()
                continue
            }
            if known != .hup { ProcessEnd.want() }
            switch decisions.value.withLock({ $0.receive(known) }) {
            case .none: break
            case .warm:
                if signal == .sigint {
                    logger.notice(
                        "worker: Hitting Ctrl+C again will initiate cold shutdown, terminating all running tasks!"
                    )
                }
                worker.stop()
            case .cold:
                logger.warning("worker: Cold shutdown (MainProcess): running tasks are stopped")
                worker.stopCold()
            case .exit:
                logger.critical("worker: exiting at once; unfinished messages go back to the broker")
                Foundation.exit(1)
            }
        }
    }

    private func dropWaiting(_ celery: Celery) async throws {
        for queue in celery.configuration.allConsumedQueues {
            let count = try await celery.purge(queue.name) + celery.purgeParked(of: queue.name)
            celery.logger.notice("purge: Erased \(count) messages from the queue \(queue.name).")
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
