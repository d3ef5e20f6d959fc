import CeleryProtocol
import ChardIO
import ChardServices
import Logging
import Synchronization

/// Performs the steps of a worker's shutdown in order. Each step waits for an event, but only for a limited time.
final class WorkerShutdown: Sendable {
    /// The longest wait of each step that no setting limits.
    private enum Timeout {
        /// For cancelled tasks to end.
        static let cancellation = Duration.seconds(2)
        /// For interrupted tasks to release their leases, or to become dead letters.
        static let interruption = Duration.seconds(5)
        /// For the work on messages that occupies no slot.
        static let workWithoutSlot = Duration.seconds(2)
        /// For results to be stored and messages to be acknowledged.
        static let settlement = Duration.seconds(10)
        /// For the connections to close.
        static let disconnection = Duration.seconds(5)
        /// For parked and delayed tasks to be returned while the broker is unavailable.
        static let returnWithoutBroker = Duration.seconds(2)
    }

    /// A grace period of this length stands for Celery's, which has no limit.
    private static let unlimitedGracePeriod = Duration.seconds(30 * 86400)
    private static let echoPollInterval = Duration.milliseconds(10)
    private static let maxEchoPolls = 100

    private let core: WorkerCore
    private let reactor: Reactor
    private let start = ContinuousClock.now
    private let isDisconnected = Atomic(false)
    private let hasReturnedTasks = Atomic(false)

    private var changes: ChangeSignal { core.changes }
    private var settings: WorkerSettings { core.configuration.worker }
    private var isCold: Bool { core.coldShutdown.hasBegun }

    /// - Parameter reactor: The thread that consumes.
    init(_ core: WorkerCore, _ reactor: Reactor) {
        self.core = core
        self.reactor = reactor
    }

    /// Shuts the worker down, and reports what became of its tasks.
    func run() async -> Worker.Report {
        await stopConsuming()
        core.drainPython()
        core.background.add { await self.returnWaitingTasks() }

        // Another worker continues the tasks with leases, so they stop now.
        for run in core.runs.running.all where run.hasLease { run.stop(.shutdown) }
        if await !waitForRunningTasks() { await interruptRunningTasks() }
        await waitForSettlement()

        let report = Worker.Report(
            finished: core.runs.totals.finished,
            returned: core.broker.returnedCount.load(ordering: .relaxed),
            abandoned: core.runs.running.count + core.runs.totals.interrupted.load(ordering: .relaxed)
        )

        await core.pool.processes.stop()
        await core.stopPython(since: start)
        await disconnect()
        await waitForReturnedTasks()
        return report
    }

    private func stopConsuming() async {
        await core.partitions?.stop()
        core.broker.isDraining.store(true, ordering: .relaxed)
        await withCheckedContinuation { continuation in core.broker.submit(.drain { continuation.resume() }) }
    }

    // MARK: Running tasks

    private var isIdle: Bool {
        core.runs.running.count == 0 && core.pool.runners.counts.running == 0 && core.broker.movingCount.load() == 0
    }

    /// Waits for the running tasks as long as the kind of shutdown allows. Returns whether all have ended.
    private func waitForRunningTasks() async -> Bool {
        if !isCold {
            let isLimited = settings.gracePeriod < Self.unlimitedGracePeriod
            let limit = isLimited ? ", at most \(settings.gracePeriod.secondsText) s" : ""
            core.logger.notice(
                "worker: Warm shutdown (MainProcess): waiting for \(core.runs.running.count) running tasks\(limit)"
            )
            await changes.wait(atMost: settings.gracePeriod) { isIdle || isCold }
        }
        if isCold, !isIdle, settings.softShutdownTimeout > .zero {
            core.logger.warning(
                "Initiating Soft Shutdown, terminating in \(settings.softShutdownTimeout.secondsText) seconds"
            )
            await changes.wait(atMost: settings.softShutdownTimeout) { isIdle }
        }
        return isIdle
    }

    /// Cancels the running tasks, kills the Python tasks that do not stop, and settles the acknowledged others.
    private func interruptRunningTasks() async {
        let running = core.runs.running
        for run in running.all { run.stop(.shutdown) }
        await changes.wait(atMost: Timeout.cancellation) { running.count == 0 }
        await core.waitForSignalledPythonTasks(until: start + settings.gracePeriod)
        await core.killPythonTasks()
        core.settlement.endAcknowledgedRuns()
        await core.settlement.abandonRuns()
        await changes.wait(atMost: Timeout.interruption) { !running.all.contains(where: \.isAcknowledged) }
    }

    // MARK: Connections

    /// Waits until the results are stored and the acknowledgements are confirmed.
    private func waitForSettlement() async {
        let broker = core.broker
        await changes.wait(atMost: Timeout.workWithoutSlot) { !broker.hasWorkWithoutSlot }
        await changes.wait(atMost: Timeout.settlement) {
            core.outbox.isEmpty && broker.isSettled.load(ordering: .acquiring)
        }
        broker.inBackground(core.celery.clock) { [core] in try? await core.pipeline.lostRuns.renew() }
        await changes.wait(atMost: Receipt.confirmationTime) { broker.hasCleanedUp }
        await waitForResultEchoes()
    }

    /// Polls, because `ResultEchoes` does not notify `changes`.
    private func waitForResultEchoes() async {
        guard let results = core.celery.results else { return }
        for _ in 0..<Self.maxEchoPolls where !results.echoes.isEmpty {
            try? await Task.sleep(for: Self.echoPollInterval)
        }
    }

    private func disconnect() async {
        reactor.stop()
        core.control.stop()
        await changes.wait(atMost: Timeout.disconnection) {
            core.broker.hasEnded.load(ordering: .acquiring) && core.control.hasEnded
        }
        isDisconnected.store(true, ordering: .releasing)
        changes.notify()
    }

    // MARK: Parked and delayed tasks

    /// Returns the parked and delayed tasks to their queues at once, because the worker may be killed before its tasks
    /// end. It does so again for the messages that the closed connection has requeued.
    private func returnWaitingTasks() async {
        await core.broker.waitForCancellations()
        await core.flow.waitingTasks.run()
        guard await changes.wait(until: { isDisconnected.load(ordering: .acquiring) }) else { return }
        await core.flow.waitingTasks.run()
        hasReturnedTasks.store(true, ordering: .releasing)
        changes.notify()
    }

    /// Waits for `returnWaitingTasks`. A large backlog may take the rest of the grace period, unless the broker is
    /// unavailable.
    private func waitForReturnedTasks() async {
        let remaining = settings.gracePeriod - (ContinuousClock.now - start)
        let isDone = await changes.wait(atMost: Timeout.returnWithoutBroker) {
            hasReturnedTasks.load(ordering: .acquiring)
        }
        guard !isDone, core.broker.connection.isConnected else { return }
        await changes.wait(atMost: remaining) { hasReturnedTasks.load(ordering: .acquiring) || isCold }
    }
}
