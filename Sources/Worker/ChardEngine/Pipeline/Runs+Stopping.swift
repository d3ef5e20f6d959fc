import Synchronization

/// A run that is ended from outside is settled at once, but its code may go on for a while. What keeps other tasks from running
/// beside it is released only when it has stopped.
extension Runs {
    /// The code of a run has returned after the run was ended from outside.
    func codeStopped(of run: TaskRun) {
        stuck.ended(run)
        run.stopWaitingForCode()
    }

    /// Returns when the run's code has stopped, or a shutdown no longer waits for it. Returns at once if it excludes no
    /// task, unless it is a Python task that may be handling a signal.
    func waitForCode(of run: TaskRun) async {
        let decidesItsEnd = (run.process as? PythonJob)?.state.withLock { !$0.isAbandoned } ?? false
        guard run.excludesOthers || decidesItsEnd, run.state.withLock({ $0.isCodeAwaited }) else { return }
        let lendsSlot = !decidesItsEnd && !run.delivery.lane.isPartition
        if lendsSlot, !run.state.withLock({ exchange(&$0.hasLentSlot, with: true) }) {
            pool.lendSlot(of: run.delivery.lane)
        }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isWaiting = run.state.withLock { state in
                if state.isCodeAwaited { state.codeWaiter = continuation }
                return state.isCodeAwaited
            }
            if !isWaiting { continuation.resume() }
        }
        takeBackSlot(of: run)
    }

    /// Whatever frees the run's slot next must find it taken.
    func takeBackSlot(of run: TaskRun) {
        if run.state.withLock({ exchange(&$0.hasLentSlot, with: false) }) { pool.takeBackSlot(of: run.delivery.lane) }
    }
}

extension TaskRun {
    /// Whether a partition, a limit or a claim keeps another task waiting for this one.
    var excludesOthers: Bool {
        delivery.lane.isPartition || holds.map(\.current).map { $0.slot != nil || $0.claim != nil } == true
    }

    /// Whether completing the plan lets a task start that must not run beside this one.
    func unblocksNextTask(with plan: SettlementPlan) -> Bool {
        excludesOthers && (holds?.isShared == true || delivery.lane.isPartition || plan.answer == .requeue)
    }

    func stopWaitingForCode() {
        state.withLock { state in
            state.isCodeAwaited = false
            return state.codeWaiter.take()
        }?.resume()
    }
}
