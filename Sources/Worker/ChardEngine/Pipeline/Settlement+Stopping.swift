import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Runs that are ended from outside, for another reason than somebody's wish.
extension Settlement {
    /// Stops and settles the runs whose time is up.
    package func checkTimeLimits(_ now: MonotonicTime) {
        for run in underWay { checkTimeLimits(of: run, elapsed: run.elapsed(at: now)) }
    }

    /// - Parameter elapsed: Nanoseconds.
    func checkTimeLimits(of run: TaskRun, elapsed: Int64) {
        if let hard = run.hardTimeLimit, elapsed > hard.nanoseconds {
            exceedHardLimit(run, hard)
        } else if let soft = run.softTimeLimit, elapsed > soft.nanoseconds, run.state.withLock({ $0.stop == nil }) {
            logger.warning("Soft time limit (\(soft.secondsText)s) exceeded for \(run.message.label)")
            run.stop(.softTimeLimit)
        }
    }

    private func exceedHardLimit(_ run: TaskRun, _ limit: Duration) {
        guard run.state.withLock({ !$0.isSettled }) else { return }
        let hint =
            run.known.rules.pool == .processes
            ? "" : "; the task was cancelled, but its thread stays busy until it returns"
        // Celery writes the line for a Python task.
        if !run.known.rules.isPython {
            logger.error("Hard time limit (\(limit.secondsText)s) exceeded for \(run.message.label)\(hint)")
        }
        end(run, .hardTimeLimit, as: .failed(.timeLimitExceeded(limit.secondsValue), traceback: ""))
    }

    /// The broker gives the messages of what runs to others.
    package func connectionLost() {
        let runs = underWay.filter { $0.delivery.hold?.isHeld != true }
        guard !runs.isEmpty else { return }
        if site.configuration.worker.cancelOnConnectionLoss {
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

    /// Hands back the leases of runs that have not ended although they were told to.
    package func handBackLeases() {
        for run in underWay where run.delivery.hold?.isHeld == true { end(run, .shutdown, as: .interrupted) }
    }
}
