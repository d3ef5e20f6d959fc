import Synchronization

/// A run that is stopped from outside is settled at once, but its code may continue for a while. The slots and claims
/// that keep other tasks from running beside it are released only when the code has stopped.
extension Runs {
    /// Records that the code of a run has returned, after the run was stopped from outside.
    func codeStopped(of run: TaskRun) {
        stuck.ended(run)
        run.stopWaitingForCode()
    }

    /// Returns when the run's code has stopped, or a shutdown no longer waits for it. Returns at once if it excludes no
    /// task, unless it is a Python task that may be handling a signal.
    func waitForCode(of run: TaskRun) async {
        let mayHandleSignal = (run.process as? PythonJob)?.state.withLock { !$0.isAbandoned } ?? false
        guard run.excludesOthers || mayHandleSignal, run.state.withLock({ $0.isCodeAwaited }) else { return }

        let lendsSlot = !mayHandleSignal && !run.delivery.lane.isPartition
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

    /// Lets another task start in a run's slot. A settled run keeps its slot, which may already have been freed.
    func lendSlotUnlessSettled(of run: TaskRun) {
        let isLent = run.state.withLock { state in
            guard !state.isSettled else { return false }
            state.hasLentSlot = true
            return true
        }
        if isLent { pool.lendSlot(of: run.delivery.lane) }
    }

    /// Takes back the slot that a run has lent. Call it before the run's slot is freed, or that slot would be freed
    /// twice.
    func takeBackSlot(of run: TaskRun) {
        if run.state.withLock({ exchange(&$0.hasLentSlot, with: false) }) { pool.takeBackSlot(of: run.delivery.lane) }
    }
}

extension TaskRun {
    /// Why the run was stopped from outside, or nil if it was not.
    @inline(__always)
    var stopReason: Stop? { state.withLock { $0.stop } }

    /// Whether a partition, a limit or a claim keeps another task waiting for this one.
    var excludesOthers: Bool {
        if delivery.lane.isPartition { return true }
        guard let held = holds?.current else { return false }
        return held.slot != nil || held.claim != nil
    }

    /// Whether completing the plan lets a task start that must not run beside this one.
    func unblocksNextTask(with plan: SettlementPlan) -> Bool {
        excludesOthers && (holds?.isShared == true || delivery.lane.isPartition || plan.answer == .requeue)
    }

    /// Resumes the caller of ``Runs/waitForCode(of:)``, if there is one.
    func stopWaitingForCode() {
        let waiter = state.withLock { state in
            state.isCodeAwaited = false
            return state.codeWaiter.take()
        }
        waiter?.resume()
    }
}
