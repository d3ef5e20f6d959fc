import CeleryProtocol
import ChardRedis
import Logging
import Synchronization

/// What happens to a message that was delivered before: its task may have run, wholly or in part.
final class Redelivery: WorkerPart {
    let site: WorkerSite
    private let runs: Runs
    private let broker: BrokerSide
    private let outbox: Outbox
    private let starts: StartCounter
    private let troubles: Troubles
    private let revocations: Revocations
    private let refusals: Refusals
    private let workflow: Workflow

    init(
        _ site: WorkerSite,
        _ runs: Runs,
        _ broker: BrokerSide,
        outbox: Outbox,
        starts: StartCounter,
        troubles: Troubles,
        revocations: Revocations,
        refusals: Refusals,
        workflow: Workflow
    ) {
        self.site = site
        self.runs = runs
        self.broker = broker
        self.outbox = outbox
        self.starts = starts
        self.troubles = troubles
        self.revocations = revocations
        self.refusals = refusals
        self.workflow = workflow
    }

    /// Whether a redelivered task is to run; if not, the message has been answered.
    ///
    /// Starts are counted in Redis per task and attempt, and only those of redelivered messages, when they start and
    /// not when they arrive: messages that merely waited at a worker that died are innocent.
    func mayStart(_ run: TaskRun) async -> Bool {
        await waitForTwin(of: run)
        guard let count = await countStart(run) else { return false }
        run.state.withLock { $0.starts = count }
        switch count {
        case 0, -1:
            runs.totals.duplicates.add(1, ordering: .relaxed)
            logger.info("Task \(run.message.label) was delivered again after it had ended; not run")
            if count == 0, await !workflow.finishChord(run) { return false }
            outbox.append(run.delivery, .acknowledge)
            return false
        case ...run.known.rules.maxDeliveries:
            return await !settleIfRevoked(run)
        default:
            await refusals.refuse(run.delivery, .tooManyDeliveries(run.message, starts: count))
            starts.forget(run)
            return false
        }
    }

    /// The same message may still be running here, when the connection was lost under it: its end decides.
    private func waitForTwin(of run: TaskRun) async {
        guard runs.running.twin(of: run) != nil else {
            // With one slot it can only come here when the other has ended, which may not be stored yet either.
            if runs.running.takeOrphan(run) { await outboxSettled() }
            return
        }
        while let twin = runs.running.twin(of: run) {
            while runs.running.contains(twin) {
                // The copy itself may go back to the broker meanwhile, and the next one would take another slot.
                guard run.delivery.isCurrent else { return }
                try? await Task.sleep(for: .milliseconds(20))
            }
        }
        // Its result may not be stored yet; what is stored by this worker goes over one connection, in order, but the
        // count below goes over another.
        await outboxSettled()
    }

    /// The number of this start; nil when the message is no longer ours.
    private func countStart(_ run: TaskRun) async -> Int? {
        guard let results = celery.results else { return await starts.countAtBroker(run) }
        var delay = Duration.milliseconds(50)
        while run.delivery.isCurrent {
            do {
                return try await results.countStart(id: run.message.id, retries: run.message.retries)
            } catch {
                // Redis will not count for this user, whose other tasks run: the broker does.
                if ErrorKind(error).isMending, !isWriteRefused(error) {
                    troubles.note("counting the starts of tasks", error, isBypassed: true)
                    return await starts.countAtBroker(run)
                }
                logger.debug("counting starts of \(run.message.id): \(error)")
                try? await Task.sleep(for: delay)
                delay = min(delay * 2, .seconds(5))
            }
        }
        return nil
    }

    /// Whether Redis refuses all writes, so that no result could be stored either.
    private func isWriteRefused(_ error: any Error) -> Bool {
        guard let code = (error as? RedisError)?.serverError?.code else { return false }
        return code != "NOPERM"
    }

    /// Settles a run that was revoked while it waited for leave to start. Returns whether it was.
    private func settleIfRevoked(_ run: TaskRun) async -> Bool {
        guard let revocation = revocations.revocation(of: run.message) else { return false }
        await refusals.refuse(run.delivery, .revoked(run.message, by: revocation, ignoresResult: run.ignoresResult))
        return true
    }

    /// Returns when everything that has left the runners so far is stored, or after a second.
    private func outboxSettled() async {
        outbox.flush()
        for _ in 0..<1000 {
            if outbox.isEmpty, broker.isSettled.load(ordering: .acquiring) { return }
            try? await Task.sleep(for: .milliseconds(1))
        }
    }
}
