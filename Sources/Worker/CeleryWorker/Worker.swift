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
    let follower: SettingsFollower

    /// - Throws: `CeleryError` or `ConfigurationError` for settings that cannot work.
    public init(_ celery: Celery) throws {
        let configuration = celery.configuration
        nodename = try Hostname.checked(Hostname.nodename(configuration.worker.hostname), configuration.exchanges)
        logger = celery.logger
        try celery.registry.check()
        core = try WorkerCore(celery: celery, configuration: configuration, nodename: nodename, logger: logger)
        try FlowKeyCheck.check(celery.registry, configuration.catalogue)
        try core.prepareStartupChecks()
        follower = SettingsFollower(core)
        let core = core
        core.pool.runners.connect(
            handle: { entry, lane, task, next in await core.intake.handle(entry, lane: lane, in: task, before: next) },
            idle: { if !core.outbox.isEmpty { core.outbox.flush() } }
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
        async let flow: Void = core.flow.start()
        await core.revocations.start()
        await flow
        core.control.start(core)
        do {
            try await core.ensureNameIsFree()
        } catch {
            core.control.stop()
            core.revocations.stop()
            throw error
        }
        await withGracefulShutdownHandler {
            await core.startPython()
        } onGracefulShutdown: {
            self.stop()
        }
        let limitWatch = await QueueLimitWatch(core).start()
        defer { limitWatch.cancel() }
        let reactor = startReactor()
        var pythonSignals: Task<Void, Never>?
        let leaseKeeping = Task { await core.leases.keep() }
        let flowKeeping = Task { await core.flow.run() }
        let signingWatch = Task { await core.suspendWhilePythonCannotSign() }
        let memoryGuard = Task { await core.guardMemory() }
        let poolGrowth = Task { await core.growPoolWithinLimits() }
        let review = Task {
            guard (try? await Task.sleep(for: .seconds(5))) != nil else { return }
            ProcessUsage.letGoOfCode()
            repeat { core.troubles.review() } while (try? await Task.sleep(for: .seconds(5))) != nil
        }
        defer {
            leaseKeeping.cancel()
            flowKeeping.cancel()
            core.flow.close()
            signingWatch.cancel()
            memoryGuard.cancel()
            poolGrowth.cancel()
            review.cancel()
            pythonSignals?.cancel()
            core.pool.processes.kill()
            core.pool.python?.kill()
            core.revocations.stop()
            core.control.stop()
            core.pool.runners.stop()
            reactor.stop()
        }
        do {
            try await withGracefulShutdownHandler {
                try await waitForConnection()
                _ = await waitUntil(.seconds(2)) { core.control.isReady(core) }
                guard await core.finishPythonStartup() else { return }
                pythonSignals = Task { await core.keepPythonInformed() }
                guard await core.passStartupChecks() else { return }
                await core.partitions?.start()
                logger.notice("\(nodename) ready.")
                ServiceManager.notifyReady()
                ProcessUsage.letGoOfCode()
                await shutdown.wait()
            } onGracefulShutdown: {
                self.stop()
            }
        } catch {
            core.drainPython()
            await core.stopPython(since: .now)
            guard error is ShutdownBeforeStart else { throw error }
            return Report()
        }
        let start = ContinuousClock.now
        let (report, returning) = await drain()
        pythonSignals?.cancel()
        await core.pool.processes.stop()
        await core.stopPython(since: start)
        reactor.stop()
        core.control.stop()
        // Its last act is to close the connection in order.
        _ = await waitUntil(.seconds(5)) { reactor.hasEnded && core.control.hasEnded }
        await returnWaitingTasks(after: returning, since: start)
        return report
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
        logger.notice(
            "running \(runs.count), waiting \(counts.waiting), threads \(counts.threads)\(runs.map { "\n  " + $0 }.joined())"
        )
    }

    private struct ShutdownBeforeStart: Error {}

    private func startReactor() -> Reactor {
        let core = core
        let configuration = core.configuration
        return Reactor(name: "chard-worker", waker: core.broker.waker) { [logger, nodename] waker in
            let session = core.celery.broker.session(name: nodename, logger: logger, waker: waker)
            var redis: (any RedisLink)?
            if let url = configuration.resultBackend.url {
                let scripts = [RedisResultCommands.storeScript]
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
        // The worker waits for its broker without limit, but systemd would kill it after 90 s. A rejected login is
        // known sooner, and still fails `systemctl start`.
        let notice = Task {
            guard (try? await Task.sleep(for: .seconds(5))) != nil else { return false }
            ServiceManager.notifyStatus("waiting for the broker")
            ServiceManager.notifyReady()
            return true
        }
        let result = await withCheckedContinuation { continuation in
            let once = Once<Result<Void, any Error>> { continuation.resume(returning: $0) }
            core.broker.onFirstConnection { once.call($0.mapError { $0 }) }
            shutdown.onBegin { once.call(.failure(ShutdownBeforeStart())) }
        }
        notice.cancel()
        if await notice.value { ServiceManager.notifyStatus("") }
        try result.get()
    }

    /// Once more, for the messages that the closed connection has requeued. A large backlog may take the whole grace period.
    private func returnWaitingTasks(after first: Task<Void, Never>, since start: ContinuousClock.Instant) async {
        let (waitingTasks, finished) = (core.flow.waitingTasks, Shutdown())
        let last = Task {
            await first.value
            await waitingTasks.run()
            finished.begin()
        }
        let left = core.configuration.worker.gracePeriod - (ContinuousClock.now - start)
        if await !waitUntil(.seconds(2), { finished.hasBegun }), core.broker.connection.isConnected {
            _ = await waitUntil(left) { finished.hasBegun || coldShutdown.hasBegun }
        }
        for task in [first, last] { task.cancel() }
    }

    private func drain() async -> (Report, returning: Task<Void, Never>) {
        var report = Report()
        let end = ContinuousClock.now + core.configuration.worker.gracePeriod
        await core.partitions?.stop()
        core.broker.isDraining.store(true, ordering: .relaxed)
        await withCheckedContinuation { continuation in core.broker.submit(.drain { continuation.resume() }) }
        core.drainPython()
        // Now, because this worker may be killed before its tasks end.
        let returning = Task { [core] in await core.flow.waitingTasks.run() }
        // Another worker goes on with them; why wait?
        for run in core.runs.running.all where run.delivery.hold?.isHeld == true { run.stop(.shutdown) }
        if await !runningTasksEnded() {
            for run in core.runs.running.all { run.stop(.shutdown) }
            _ = await waitUntil(.seconds(2)) { core.runs.running.count == 0 }
            await core.waitForSignalledPythonTasks(until: end)
            await core.killPythonTasks()
            core.settlement.handBackLeases()
            await core.settlement.abandonRuns()
            _ = await waitUntil(.seconds(5)) { !core.runs.running.all.contains { $0.delivery.hold?.isHeld == true } }
        }
        _ = await waitUntil(.seconds(2)) { !core.broker.hasWorkWithoutSlot }
        _ = await waitUntil(.seconds(10)) { core.outbox.isEmpty && core.broker.isSettled.load(ordering: .acquiring) }
        _ = await waitUntil(Receipt.confirmationTime) { core.broker.hasCleanedUp }
        _ = await waitUntil(.seconds(1)) { core.celery.results?.echoes.isEmpty ?? true }
        report.abandoned = core.runs.running.count + core.runs.totals.interrupted.load(ordering: .relaxed)
        report.finished = core.runs.totals.finished
        report.returned = core.broker.returnedCount.load(ordering: .relaxed)
        return (report, returning)
    }

    /// Waits for what runs as long as the kind of shutdown allows; whether it has ended.
    private func runningTasksEnded() async -> Bool {
        let core = core
        let settings = core.configuration.worker
        let isIdle = {
            core.runs.running.count == 0 && core.pool.runners.counts.running == 0
                && core.broker.movingCount.load(ordering: .acquiring) == 0
        }
        if !coldShutdown.hasBegun {
            // The longest grace period stands for Celery's, which has no limit.
            let limit = settings.gracePeriod < .seconds(30 * 86400) ? ", at most \(settings.gracePeriod.secondsText) s" : ""
            logger.notice(
                "worker: Warm shutdown (MainProcess): waiting for \(core.runs.running.count) running tasks\(limit)"
            )
            _ = await waitUntil(settings.gracePeriod) { isIdle() || coldShutdown.hasBegun }
        }
        if coldShutdown.hasBegun, !isIdle(), settings.softShutdownTimeout > .zero {
            logger.warning(
                "Initiating Soft Shutdown, terminating in \(settings.softShutdownTimeout.secondsText) seconds"
            )
            _ = await waitUntil(settings.softShutdownTimeout, isIdle)
        }
        return isIdle()
    }
}
