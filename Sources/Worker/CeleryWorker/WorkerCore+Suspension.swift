import Logging
import Synchronization

/// Why a running worker takes no tasks from its queues.
struct Suspension: Sendable {
    enum Reason: Sendable {
        /// The worker has not passed its startup checks.
        case startup
        /// The Python app's startup code has not finished.
        case appStartup
        /// The worker has received the `drain` command.
        case drain
        /// The worker will restart with new settings.
        case reload
        /// The worker's Python tasks could not sign their messages.
        case signing
    }

    var reasons: Set<Reason> = []
    /// Counts the changes, so that a late confirmation is ignored.
    var generation = 0
    /// Whether the connection thread has cancelled the consumers.
    var isConfirmed = false
    /// The task that ends a drain when its time is over.
    var timer: Task<Void, Never>?
    /// What the startup checks are waiting for.
    var startupProblem: String?
}

extension WorkerCore {
    /// Stops consuming. Running tasks continue, and prefetched messages are requeued.
    func suspend(for reason: Suspension.Reason) { changeSuspension { $0.insert(reason) } }

    func resume(after reason: Suspension.Reason) { changeSuspension { $0.remove(reason) } }

    func isSuspended(for reason: Suspension.Reason) -> Bool { suspension.withLock { $0.reasons.contains(reason) } }

    /// Whether the worker is suspended, runs no task and cannot start one.
    var isSuspendedAndIdle: Bool {
        guard suspension.withLock({ $0.isConfirmed }) else { return false }
        let counts = pool.runners.counts
        let taskCount = counts.running + counts.waiting + runs.running.count
        guard taskCount == 0, !broker.hasWorkWithoutSlot else { return false }
        return partitions?.servedPartitions.isEmpty ?? true
    }

    /// Suspends the worker for a limited time, so that it resumes if the autoscaler dies. Another call restarts the
    /// time.
    func drain(for duration: Duration) {
        if !isSuspended(for: .drain) { logger.notice("draining: running tasks continue, but no new ones start") }
        let timer = Task { [weak self] in
            guard (try? await Task.sleep(for: duration)) != nil else { return }
            self?.undrain()
        }
        replaceDrainTimer(with: timer)
        suspend(for: .drain)
    }

    func undrain() {
        replaceDrainTimer(with: nil)
        guard isSuspended(for: .drain) else { return }
        logger.notice("no longer draining")
        resume(after: .drain)
    }

    private func replaceDrainTimer(with timer: Task<Void, Never>?) {
        suspension.withLock { state in
            state.timer?.cancel()
            state.timer = timer
        }
    }

    /// Changes the reasons, and stops or resumes consuming if the first was added or the last was removed.
    private func changeSuspension(_ change: (inout Set<Suspension.Reason>) -> Void) {
        let generation = suspension.withLock { state -> Int? in
            let wasSuspended = !state.reasons.isEmpty
            change(&state.reasons)
            let isSuspended = !state.reasons.isEmpty
            guard isSuspended != wasSuspended else { return nil }
            state.generation += 1
            state.isConfirmed = false
            pool.setSuspended(isSuspended)
            return state.generation
        }
        guard let generation else { return }
        partitions?.followSuspension()
        // The connection's thread handles requests in order, so it has changed the consumers when it calls this.
        broker.submit(.answer { [self] in confirmSuspension(generation) })
    }

    private func confirmSuspension(_ generation: Int) {
        suspension.withLock { state in
            if state.generation == generation { state.isConfirmed = !state.reasons.isEmpty }
        }
    }

    /// The verdict for the health checks. A drained worker becomes unready only when it is idle, because Kubernetes
    /// removes unready pods first.
    var suspensionVerdict: ProcessHealth.Verdict? {
        if let problem = suspension.withLock({ $0.startupProblem }) { return .impaired(problem) }
        return isSuspended(for: .drain) && isSuspendedAndIdle ? .impaired("drained: the worker can be removed") : nil
    }
}
