import ChardServices
import Logging
import Synchronization

/// Checks that a worker can run tasks before it takes any, so that a broken version fails no task and stops its
/// rollout.
extension WorkerCore {
    /// How one run of the startup task has ended.
    private enum StartupTaskOutcome {
        case succeeded
        case failed
        /// A shutdown began first.
        case interrupted
    }

    private enum StartupTiming {
        static let childRetryDelay = Duration.seconds(1)
        /// The delay before the startup task is sent again doubles after each failure, up to the maximum.
        static let firstRetryDelay = Duration.seconds(2)
        static let maxRetryDelay = Duration.seconds(30)
        /// If nothing is running after this time, the task's message was lost, for example with the broker.
        static let deliveryTimeout = Duration.seconds(60)
        static let pollInterval = Duration.milliseconds(20)
    }

    /// Whether the startup must show that a child of the process pool can start.
    private var needsPoolChild: Bool {
        guard configuration.kubernetes.pod != nil || configuration.health.startupTask != nil else { return false }
        return pool.hasProcessTasks
    }

    /// Suspends the worker if there is something to check. Call it before the worker connects.
    func prepareStartupChecks() throws(CeleryError) {
        let task = configuration.health.startupTask
        if let task, celery.registry[task] == nil {
            throw .notRunning("starting a worker: health.startup_task is \(task), but this worker has no such task")
        }
        guard task != nil || needsPoolChild else { return }
        note(startupProblem: "the startup checks have not run yet")
        suspend(for: .startup)
    }

    /// Repeats the checks until they pass. Returns false if a shutdown begins first.
    func passStartupChecks() async -> Bool {
        guard isSuspended(for: .startup) else { return true }

        if needsPoolChild {
            note(startupProblem: "waiting for a child process to start")
            while await !pool.processes.startChild(unless: { shutdown.hasBegun }) {
                note(startupProblem: "child processes fail to start; see the worker's log")
                guard await pause(StartupTiming.childRetryDelay) else { return false }
            }
        }
        if let task = configuration.health.startupTask, await !runUntilSuccess(task) { return false }

        resume(after: .startup)
        note(startupProblem: nil)
        return true
    }

    /// Runs the startup task until it succeeds, through a queue that only this worker consumes. Returns false if a
    /// shutdown begins first.
    private func runUntilSuccess(_ task: String) async -> Bool {
        let queue = QueueSettings.forStartup()
        note(startupProblem: "waiting for the startup task \(task)")

        var delay = StartupTiming.firstRetryDelay
        while true {
            switch await attemptStartupTask(task, in: queue) {
            case .succeeded:
                for lane in pool.consumed where lane.queue.isForStartup { pool.cancel(lane) }
                return true
            case .interrupted:
                return false
            case .failed:
                guard await pause(delay) else { return false }
                delay = min(delay * 2, StartupTiming.maxRetryDelay)
            }
        }
    }

    /// Consumes the queue and runs the task once. A failure is logged, and shown by the health checks.
    private func attemptStartupTask(_ task: String, in queue: QueueSettings) async -> StartupTaskOutcome {
        do {
            try await celery.publisher.perform { (queues) throws(BrokerError) in try queues.declare(queue) }
            pool.consume(queue)
            let outcome = try await sendAndWait(task, in: queue.name)
            if outcome == .failed {
                note(startupProblem: "the startup task \(task) failed; see the worker's log")
                logger.error("the startup task \(task) failed; the worker takes no other tasks until it succeeds")
            }
            return outcome
        } catch {
            note(startupProblem: "cannot send the startup task \(task): \(error)")
            logger.error("cannot send the startup task \(task): \(error)")
            return .failed
        }
    }

    /// Sends the task, and waits for its end. No other task runs, so the worker's totals show its outcome.
    private func sendAndWait(_ task: String, in queue: String) async throws -> StartupTaskOutcome {
        let totals = runs.totals
        func endedCount() -> Int {
            totals.finished + totals.turnedAway.load(ordering: .relaxed) + totals.revoked.load(ordering: .relaxed)
        }

        let initialCount = endedCount()
        let deadline = ContinuousClock.now + StartupTiming.deliveryTimeout
        try await celery.send(task, SendOptions(queue: queue))
        while endedCount() == initialCount {
            guard await pause(StartupTiming.pollInterval) else { return .interrupted }
            if ContinuousClock.now > deadline, runs.running.count == 0 { break }
        }
        return totals.succeeded.load(ordering: .relaxed) > 0 ? .succeeded : .failed
    }

    /// Sleeps, and returns false as soon as a shutdown begins.
    private func pause(_ duration: Duration) async -> Bool {
        let deadline = ContinuousClock.now + duration
        while !shutdown.hasBegun, (try? await Task.sleep(for: StartupTiming.pollInterval)) != nil {
            if ContinuousClock.now >= deadline { return true }
        }
        return false
    }

    private func note(startupProblem problem: String?) { suspension.withLock { $0.startupProblem = problem } }
}
