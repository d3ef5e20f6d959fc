import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Checks a redelivered message, whose task may have run wholly or in part.
struct RedeliveryGate: EngineComponent, Gate {
    private static let twinPollInterval = Duration.milliseconds(20)
    private static let receiptPollInterval = Duration.milliseconds(50)
    /// How long a redelivery waits at most for an earlier delivery's result to be stored.
    private static let maxOutboxWaitMilliseconds = 1000

    let runs: Runs
    let revocations: Revocations
    let workflow: Workflow
    let lastAttempt: LastAttemptGate
    var resources: EngineResources { runs.resources }
    private var starts: StartCounter { StartCounter(context: context) }

    /// Leases count their starts themselves. Broadcast tasks are skipped, because they run under one ID on every
    /// worker.
    func applies(to run: TaskRun) -> Bool {
        run.isRepeat && run.delivery.hold == nil && run.delivery.lane.queue.broadcast == nil
    }

    /// Counts the starts of redelivered messages, not their arrivals: a message that was only prefetched by a worker
    /// that died has not caused the crash.
    func check(_ run: TaskRun) async -> Verdict {
        let isOrphan = await waitForTwin(of: run)
        guard let count = await countStart(run, isOrphan: isOrphan) else { return .abandon }
        if case .start(let number) = count { run.state.withLock { $0.starts = number } }
        starts.forgetAfterAcknowledgement(run)

        switch count {
        case .finished, .retried:
            logger.info("Task \(run.message.label) was redelivered after it had finished; skipping it")
            if case .finished = count, await !workflow.finishChord(run) { return .abandon }
            return .discard
        case .start(let number) where number <= run.known.rules.maxDeliveries:
            return await recheck(run, allowedStart: number)
        case .start(let number):
            return .refuse(.tooManyDeliveries(run.message, starts: number))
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

    /// Waits for an earlier delivery of the message that is still running here after a lost connection.
    ///
    /// - Returns: Whether an earlier delivery has ended in this worker, and could not be acknowledged.
    private func waitForTwin(of run: TaskRun) async -> Bool {
        var hasWaited = false
        while let twin = runs.running.twin(of: run) {
            hasWaited = true
            while runs.running.contains(twin) {
                // This delivery may be requeued meanwhile too, and the next one would take another slot.
                guard run.delivery.isCurrent else { return false }
                try? await clock.sleep(for: Self.twinPollInterval)
            }
        }
        let isOrphan = runs.running.takeOrphan(run)
        // The earlier delivery's result may not be stored yet, and the count uses another connection than the results.
        if hasWaited || isOrphan { await waitForOutbox() }
        return isOrphan
    }

    /// Counts a start in the store. A result under the task's ID may be that of another message, so the message counts
    /// as finished only if its sender has marked it as resent, or if it has a ``Receipt``.
    private func countInStore(_ run: TaskRun, results: any ResultStore, isOrphan: Bool) async throws -> StartCount {
        let identity = run.identity
        let start = run.state.withLock(\.rare.startToken) ?? TaskID.make()
        run.state.withLock { $0.rare.startToken = start }

        // Messages with a chosen ID are often identical, so only a tag distinguishes their receipts.
        let isUnique = TaskID.isUnique(identity.taskID)
        let count = try await results.countStart(start, of: identity, unlessFinished: isUnique || identity.tag != 0)
        if case .start = count { return count }
        if run.message.isResent, isUnique { return count }

        if try await takeReceipt(of: identity, in: results, isOrphan: isOrphan) {
            run.state.withLock { $0.hasTakenReceipt = true }
            return count
        }
        run.state.withLock { $0.isIDReused = true }
        return try await results.countStart(start, of: identity, unlessFinished: false)
    }

    /// Removes a message's receipt, and returns whether it had one. It waits while the receipt is recent, because that
    /// may belong to an identical message, whose worker is about to remove it.
    private func takeReceipt(
        of identity: MessageIdentity,
        in results: any ResultStore,
        isOrphan: Bool
    ) async throws -> Bool {
        // The receipt's age is also measured here, because the other worker's clock may be ahead.
        let deadline = clock.now.advanced(by: isOrphan ? .zero : Receipt.confirmationTime)
        while true {
            let age = clock.now < deadline ? Receipt.confirmationTime : .zero
            let receipt = try await results.takeReceipt(of: identity, olderThan: age)
            guard receipt == .recent else { return receipt == .taken }
            try? await clock.sleep(for: Self.receiptPollInterval)
        }
    }

    /// Counts a start, and returns nil if the message no longer belongs to this worker. While the store is
    /// unavailable, the broker counts, and a task that has ended may run again.
    private func countStart(_ run: TaskRun, isOrphan: Bool) async -> StartCount? {
        var backoff = Backoff(from: .milliseconds(50), to: .seconds(5))
        while run.delivery.isCurrent {
            guard let results = celery.resultStore else {
                // Counting at the broker is slow, and a restart redelivers every countdown that waited in memory. A
                // Python task that is acknowledged early cannot cause a loop of crashes.
                let rules = run.known.rules
                if rules.isPython, rules.delivery == .atMostOnce { return .start(1) }
                return .start(await starts.countAtBroker(run))
            }
            do {
                return try await starts.unlessStoreIsDown {
                    try await countInStore(run, results: results, isOrphan: isOrphan)
                }
            } catch {
                guard starts.isStoreTheBroker, !ErrorKind(error).needsOperator else {
                    troubles.note("counting task starts", error, isBypassed: true)
                    return .start(await starts.countAtBroker(run))
                }
                logger.debug("counting starts of \(run.message.id): \(error)")
                await backoff.sleep(clock)
            }
        }
        return nil
    }

    /// Returns when everything in the outbox is stored, or after a second.
    private func waitForOutbox() async {
        outbox.flush()
        for _ in 0..<Self.maxOutboxWaitMilliseconds {
            if outbox.isEmpty, broker.isSettled.load(ordering: .acquiring) { return }
            try? await clock.sleep(for: .milliseconds(1))
        }
    }
}
