import CeleryProtocol
import Logging
import Synchronization

/// Keeps a message from running again, as its ``MessageRecord`` decides.
struct RecordGate: EngineComponent, Gate {
    let runs: Runs
    let revocations: Revocations
    let workflow: Workflow
    let lastAttempt: LastAttemptGate
    var resources: EngineResources { runs.resources }
    private var starts: StartCounter { StartCounter(context: context) }

    func applies(to run: TaskRun) -> Bool { resources.tokens.applies(to: run) || isCounted(run) }

    /// Leases count their starts themselves. Broadcast tasks run under one ID on every worker.
    private func isCounted(_ run: TaskRun) -> Bool {
        run.isRepeat && run.delivery.hold == nil && run.delivery.lane.queue.broadcast == nil
    }

    func check(_ run: TaskRun) async -> Verdict {
        let arrival = arrival(of: run)
        var reader = RecordReader(run, runs)
        while true {
            switch reader.record.decide(arrival) {
            case .read(let fact):
                guard await reader.read(fact) else { return .abandon }
            case .skip(let reason):
                return await skip(run, because: reason)
            case .deadLetter(let starts):
                return .refuse(.tooManyDeliveries(run.message, starts: starts))
            case .run(let isIDReused):
                guard let count = reader.record.starts else { return .pass }
                run.state.withLock { $0.isIDReused = isIDReused }
                return await recheck(run, allowedStart: count.number)
            }
        }
    }

    private func arrival(of run: TaskRun) -> MessageRecord.Arrival {
        // A lease's copy is identified by its fence. Its token may be claimed by a later copy of the stored message,
        // which was then dropped.
        let isLeaseCopy = run.delivery.hold != nil && LeaseHeader(run.message) != nil
        var arrival = MessageRecord.Arrival(needsClaim: resources.tokens.applies(to: run) && !isLeaseCopy)
        guard isCounted(run) else { return arrival }

        arrival.isRepeat = true
        arrival.isResent = run.message.isResent
        arrival.hasUniqueID = TaskID.isUnique(run.message.id)
        arrival.hasTag = run.identity.tag != 0
        arrival.hasEarlyReceipt = resources.records.writesReceipt(atStartOf: run)
        arrival.maxStarts = run.known.rules.maxDeliveries
        return arrival
    }

    private func skip(_ run: TaskRun, because reason: MessageRecord.Reason) async -> Verdict {
        switch reason {
        case .copy:
            return resources.tokens.discardCopy(run)
        case .started:
            logger.info("Task \(run.message.label) was redelivered after it had started; skipping it")
            return .discard
        case .ended(let outcome):
            logger.info("Task \(run.message.label) was redelivered after it had finished; skipping it")
            if outcome == .succeeded, await !workflow.finishChord(run) { return .abandon }
            return .discard
        }
    }

    /// Repeats the checks whose result may have changed while the start was counted.
    private func recheck(_ run: TaskRun, allowedStart count: Int) async -> Verdict {
        if let revocation = revocations.revocation(of: run.message) {
            return .refuse(.revoked(run.message, by: revocation, ignoresResult: run.ignoresResult))
        }
        guard !run.state.withLock(\.isSettled) else { return .abandon }
        guard run.delivery.isCurrent else {
            // The connection was lost during the count, so the broker delivers the message again.
            await starts.uncount(run)
            return .abandon
        }

        let verdict = lastAttempt.admit(run, start: count)
        if case .wait = verdict { await starts.uncount(run) }
        return verdict
    }
}
