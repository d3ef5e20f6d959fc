import CeleryProtocol
import ChardChildProcesses
import ChardIO
import Logging
import Synchronization

/// Ends runs from outside: for a revocation, a time limit, a lost connection or a shutdown.
extension Settlement {
    private var active: [TaskRun] { runs.running.all }

    /// Stops a run and settles it now, whatever its body does.
    package func end(_ run: TaskRun, _ stop: TaskRun.Stop, as outcome: Outcome) {
        // The run is claimed first, or a body that returns as soon as it is stopped would settle it with another
        // outcome.
        guard run.claimSettlement() else {
            // A Python task that has had a signal may still be running.
            let kills = stop == .shutdown || stop == .terminated(signal: SignalName.kill)
            if kills, let job = run.process as? PythonJob { job.terminate(run, signal: SignalName.kill) }
            return
        }
        runs.stop(run, stop)
        Task(executorPreference: pool.runners) { [self] in
            await runs.inTrace(of: run) { await self.carryOut(RunReport(outcome), of: run, isCodeRunning: true) }
            outbox.flush()
            await runs.waitForCode(of: run)
            runs.finish(run)
            outbox.flush()
        }
    }

    /// Stops and settles the runs whose time is up.
    package func checkTimeLimits(_ now: MonotonicTime) {
        for run in active { checkTimeLimits(of: run, elapsed: run.elapsed(at: now)) }
    }

    /// - Parameter elapsed: How long the task has run, in nanoseconds.
    func checkTimeLimits(of run: TaskRun, elapsed: Int64) {
        if let hard = run.hardTimeLimit, elapsed > hard.nanoseconds {
            exceedHardLimit(hard, of: run)
        } else if let soft = run.softTimeLimit, elapsed > soft.nanoseconds {
            guard run.stopReason == nil else { return exceedLimit(ofStopped: run, isHard: false) }
            logger.warning("Soft time limit (\(soft.secondsText)s) exceeded for \(run.message.label)")
            run.stop(.softTimeLimit)
        }
    }

    private func exceedLimit(ofStopped run: TaskRun, isHard: Bool) {
        (run.process as? PythonJob)?.exceedLimit(isHard: isHard)
    }

    private func exceedHardLimit(_ limit: Duration, of run: TaskRun) {
        guard run.state.withLock({ !$0.isSettled }) else { return exceedLimit(ofStopped: run, isHard: true) }
        // Celery logs this line itself for a Python task.
        if !run.known.rules.isPython {
            let keepsThread = run.known.rules.pool != .processes
            let hint = keepsThread ? "; the task was cancelled, but its thread stays busy until it returns" : ""
            logger.error("Hard time limit (\(limit.secondsText)s) exceeded for \(run.message.label)\(hint)")
        }

        let outcome = Outcome.failed(.timeLimitExceeded(limit.secondsValue), traceback: "")
        guard run.process is PythonJob else { return end(run, .hardTimeLimit, as: outcome) }
        // A Python task's stack is read before the kill.
        guard run.beginReadingStackAtLimit() else { return }
        Task { [self] in
            await run.readStackAtLimit()
            end(run, .hardTimeLimit, as: outcome)
        }
    }

    /// Cancels or reports the running tasks when the broker connection is lost. The broker redelivers their messages.
    package func connectionLost() {
        let runs = active.filter { !$0.hasLease }
        guard !runs.isEmpty else { return }
        if context.configuration.worker.cancelOnConnectionLoss {
            for run in runs where run.known.rules.delivery == .atLeastOnce { end(run, .connectionLost, as: .cancelled) }
            return
        }
        logger.warning(
            """
            \(runs.count.counted("task")) still running without a broker connection; unacknowledged messages will \
            be redelivered, but tasks that succeed will not run again
            """
        )
    }

    /// Settles the runs that have ignored a stop, and whose messages the broker would not deliver again.
    package func endAcknowledgedRuns() {
        for run in active where run.isAcknowledged { end(run, .shutdown, as: .interrupted) }
    }

    /// Call it when the worker exits while runs are still active, so that their starts do not count as crashes.
    package func abandonRuns() async {
        await withDiscardingTaskGroup { group in
            for run in active where run.known.rules.delivery == .atLeastOnce {
                group.addTask { await StartCounter(context: self.context).uncount(run) }
            }
        }
    }
}

extension TaskRun {
    /// Whether the run holds a lease, so that it does not depend on its message.
    package var hasLease: Bool { delivery.hold?.isHeld ?? false }

    /// Whether the broker no longer has the run's message.
    package var isAcknowledged: Bool { hasLease || state.withLock(\.isAcknowledged) }

    /// Marks the stack as being read, by storing an empty one. Returns false if an earlier check has done so.
    fileprivate func beginReadingStackAtLimit() -> Bool {
        state.withLock { state in
            guard state.rare.stackAtLimit == nil else { return false }
            state.rare.stackAtLimit = TaskStack()
            return true
        }
    }

    fileprivate func readStackAtLimit() async {
        let stack = await stack()
        state.withLock { $0.rare.stackAtLimit = stack }
    }
}
