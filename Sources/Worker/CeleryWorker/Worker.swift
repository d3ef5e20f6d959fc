import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardRedis
import ChardServices
import Foundation
import Logging
public import ServiceLifecycle
import Synchronization

/// A worker: consumes its queues until it is told to stop.
///
/// It is a `Service`: in a `ServiceGroup` a graceful shutdown is Celery's warm shutdown. Stop consuming, give back what
/// has not started, let what runs end within the grace period, store and acknowledge, then close.
public final class Worker: Service {
    /// What became of the messages at shutdown.
    public struct Report: Sendable, Hashable, CustomStringConvertible {
        /// Runs that ended since the worker began.
        public var finished = 0
        /// Messages that had not started and went back to the broker.
        public var returned = 0
        /// Runs that had not ended when the grace period was over; the broker delivers their messages again.
        public var abandoned = 0

        public var description: String {
            "finished \(finished), returned \(returned) to the broker"
                + (abandoned > 0 ? ", abandoned \(abandoned) that did not finish in time" : "")
        }
    }

    public let nodename: String
    let core: WorkerCore
    private let logger: Logger
    private var shutdown: Shutdown { core.shutdown }
    private var coldShutdown: Shutdown { core.coldShutdown }
    private var changes: ChangeSignal { core.changes }
    let follower: SettingsFollower

    /// - Throws: `CeleryError` or `ConfigurationError` for settings that cannot work.
    public init(_ celery: Celery) throws {
        let configuration = celery.configuration
        nodename = try Hostname.checked(Hostname.nodename(configuration.worker.hostname), configuration.exchanges)
        logger = celery.logger
        try celery.registry.check()
        core = try WorkerCore(celery: celery, configuration: configuration, nodename: nodename, logger: logger)
        try FlowKeyCheck.check(celery.registry, configuration.catalogue)
        try StoreCheck(celery).checkSettings()
        try core.prepareStartupChecks()
        follower = SettingsFollower(core)
        let core = core
        core.pool.runners.connect(
            handle: { entry, lane, task, next in await core.intake.handle(entry, lane: lane, in: task, before: next) },
            idle: { [outbox = core.outbox, changes = core.changes] in
                if !outbox.isEmpty { outbox.flush() }
                changes.notify()
            }
        )
    }

    /// Consumes until a graceful shutdown, `stop()`, or cancellation.
    ///
    /// - Throws: `AMQPError` when the broker refuses the worker at its first login or declaration.
    public func run() async throws {
        let report = try await runUntilStopped()
        let kind = coldShutdown.hasBegun ? "Cold" : "Warm"
        logger.notice("worker: \(kind) shutdown (MainProcess): \(report)")
    }

    /// As `run`, and says what became of the messages.
    public func runUntilStopped() async throws -> Report {
        BrokenPipes.ignore()
        // A program may come here without WorkerCommand.
        try await PoolServer.serveIfChild(core.celery)
        // A shutdown has to wait for tasks and call servers, which a cancelled task cannot do.
        let life = Task {
            let metrics = MetricsExport.start(for: core)
            defer { metrics?.cancel() }
            let report = try await live()
            metrics?.cancel()
            await metrics?.value
            return report
        }
        return try await withTaskCancellationHandler {
            try await withGracefulShutdownHandler {
                try await life.value
            } onGracefulShutdown: {
                self.stop()
            }
        } onCancel: {
            self.stop()
        }
    }

    private func live() async throws -> Report {
        let storeCheck = StoreCheck(core.celery)
        try await storeCheck.checkPermissions()
        _ = await concurrently({ await core.revocations.start() }, { [core] in await core.flow.start() })
        core.control.start(core)
        do {
            try await core.ensureNameIsFree()
        } catch {
            core.control.stop()
            core.revocations.stop()
            throw error
        }
        await core.startPython()
        // Before anything is consumed, so that a backlog is not parked before its queue's policy is known.
        await QueueLimitWatch(core).look()
        let reactor = startReactor()
        addBackgroundWork()
        let background = Task { await core.background.run() }
        defer {
            // Not awaited, because a request to an unavailable server must not delay the exit.
            background.cancel()
            core.flow.close()
            core.pool.processes.kill()
            core.pool.python?.kill()
            core.revocations.stop()
            core.control.stop()
            core.pool.runners.stop()
            reactor.stop()
        }
        do {
            try await waitForConnection()
            // The first check decides nothing during an outage of the broker.
            try await storeCheck.checkPermissions()
        } catch {
            core.drainPython()
            await core.stopPython(since: .now)
            guard error is ShutdownBeforeStart else { throw error }
            return Report()
        }
        if await becomeReady() { await shutdown.wait() }
        return await WorkerShutdown(core, reactor).run()
    }

    private func addBackgroundWork() {
        let core = core
        core.background.add { await core.leases.keep() }
        core.background.add {
            await core.broker.connectionChanges.wait { core.broker.connection.isConnected }
            await core.pipeline.lostRuns.run { try await core.isHolderAlive($0) }
        }
        core.background.add { await core.flow.run() }
        core.background.add { await QueueLimitWatch(core).run() }
        core.background.add { await core.suspendWhilePythonCannotSign() }
        core.background.add { await core.guardMemory() }
        core.background.add { await core.growPoolWithinLimits() }
        core.background.add {
            while (try? await Tick.sleep(atMost: .seconds(5))) != nil {
                core.noteFullStore()
                // A blocked publish fails only at its timeout, so the time in between is no sign of a recovery.
                if !core.celery.brokerAlarm.isActive { core.troubles.review() }
            }
        }
    }

    /// False if a shutdown begins first.
    private func becomeReady() async -> Bool {
        await changes.wait(atMost: .seconds(2)) { core.control.isReady(core) }
        guard await core.finishPythonStartup() else { return false }
        core.background.add { [core] in await core.keepPythonInformed() }
        guard await core.passStartupChecks() else { return false }
        await core.partitions?.start()
        logger.notice("\(nodename) ready.")
        core.readiness.continuation.finish()
        ServiceManager.notifyReady()
        ProcessUsage.letGoOfCode()
        return true
    }

    /// Begins a warm shutdown; `run` then returns.
    public func stop() { shutdown.begin() }

    /// Calls `body` when a shutdown begins, whoever began it.
    func onStop(_ body: @escaping @Sendable () -> Void) { shutdown.onBegin(body) }

    /// Begins a cold shutdown: what runs is stopped, after `soft_shutdown_timeout` if that is set, and its messages go
    /// back to the broker. May follow a warm shutdown that takes too long.
    public func stopCold() {
        coldShutdown.begin()
        shutdown.begin()
    }

    /// Logs what runs and since when.
    func logRunning() {
        let now = MonotonicTime.now
        let runs = core.runs.running.all.map {
            "\($0.message.label) for \(Duration.nanoseconds($0.elapsed(at: now)).secondsText) s"
        }
        let counts = core.pool.runners.counts
        let summary = "running \(runs.count), waiting \(counts.waiting), threads \(counts.threads)"
        logger.log(level: .notice, lines: [summary] + runs.map { "  " + $0 })
    }

    private struct ShutdownBeforeStart: Error {}

    private func startReactor() -> Reactor {
        let core = core
        let configuration = core.configuration
        return Reactor(name: "chard-worker", waker: core.broker.waker) { [logger, nodename] waker in
            let session = core.celery.broker.session(name: nodename, logger: logger, waker: waker)
            var redis: (any RedisLink)?
            if let url = configuration.resultBackend.url {
                let scripts = [RedisResultCommands.storeScript, RedisRunRecords.startScript]
                var options = RedisConnectionOptions(clientName: "chard worker", scripts: scripts)
                options.responseTimeout = configuration.resultBackend.timeout
                options.awaitsReplica = url.hasSuccessors
                redis = url.link(options: options, waker: waker)
            }
            let loop = ConsumerLoop(core.connectionParts, session: session, redis: redis)
            if let redis { return [redis, loop] }
            return [loop]
        }
    }

    /// Waits until the worker consumes; throws what the broker refused it with.
    private func waitForConnection() async throws {
        let isDecided = { self.core.broker.firstOutcome != nil || self.shutdown.hasBegun }
        // The worker waits for its broker without limit, but systemd would kill it after 90 s. A rejected login is
        // known sooner, and still fails `systemctl start`.
        if await !changes.wait(atMost: .seconds(5), until: isDecided) {
            ServiceManager.notifyStatus("waiting for the broker")
            ServiceManager.notifyReady()
            await changes.wait(until: isDecided)
            ServiceManager.notifyStatus("")
        }
        guard let outcome = core.broker.firstOutcome else { throw ShutdownBeforeStart() }
        try outcome.get()
    }
}
