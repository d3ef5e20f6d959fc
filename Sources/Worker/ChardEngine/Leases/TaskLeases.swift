import CeleryProtocol
import ChardIO
import ChardRedis
import ChardStores
import Logging
import Synchronization

/// The life of a run whose message is kept under a lease instead of by the broker.
package final class TaskLeases: EngineComponent {
    package let resources: EngineResources
    /// Nil without Redis; tasks that ask for a lease are then delivered like all others.
    var store: (any LeaseLedger)? { celery.taskStore == nil ? nil : ledger }
    private let ledger: (any LeaseLedger)?
    let runs: Runs
    private let results: RedisResults?
    private let documents: ResultDocuments
    private let workflow: Workflow
    private let messages: ResultMessages

    init(_ services: TaskServices) {
        (resources, ledger, runs) = (services.resources, services.leases, services.runs)
        (results, documents, workflow) = (services.celery.results, services.documents, services.workflow)
        messages = ResultMessages(rpc: services.rpc, retrier: services.retrier)
    }

    /// The delivery with a lease to be taken; as it is when there is no Redis to keep it.
    func leasable(_ delivery: Delivery, _ message: TaskMessage) -> Delivery {
        guard store != nil else { return delivery }
        let lease = Lease(taskID: message.id, retries: message.retries, queue: delivery.lane.queue.name)
        return Delivery(delivery, hold: LeaseHold(lease))
    }

    /// Takes the lease of a run, and answers the broker once the message is safe in Redis.
    ///
    /// - Parameter mayRetry: Called before each attempt but the first. False skips that attempt.
    func take(_ hold: LeaseHold, _ run: TaskRun, mayRetry: () async -> Bool) async -> Verdict {
        guard let leases = store else { return .abandon }
        let acquisition: Lease.Acquisition?
        do {
            acquisition = try await taking(of: hold, run, leases, mayRetry)
        } catch {
            return .refuse(.cannotStart(run, because: error))
        }
        guard let acquisition else { return .abandon }
        switch acquisition {
        case .taken(let fence, let starts, let isIDReused):
            run.state.withLock { $0.isIDReused = isIDReused }
            confirmAfterAcknowledgement(hold, run, leases)
            let answer = Outbox.Item(run, .acknowledge)
            hold.take(fence: fence, starts: starts)
            run.delivery.lane.leased.add(1, ordering: .relaxed)
            hold.isCounted.store(true, ordering: .releasing)
            // First, or the broker would send another message in this one's place, only to get it back.
            if pool.isFull(run.delivery.lane) { broker.submit(.adjust(run.delivery.lane)) }
            outbox.append(answer)
            outbox.flush()
            logger.debug("Task \(run.message.label) acquired lease \(fence), start \(starts)")
            return await mayBegin(hold, run) ? .pass : .abandon
        case .hasSucceeded:
            logger.info("Task \(run.message.label) was redelivered after it had finished; skipping it")
            return await workflow.finishChord(run) ? .discard : .abandon
        case .isDuplicate:
            logger.info("Task \(run.message.label) is running elsewhere or has finished; dropping this copy")
            confirmAfterAcknowledgement(hold, run, leases)
            return .discard
        case .isBusy:
            logger.debug("Task \(run.message.label) waits for another message with the same ID")
            return .wait(.inBroker(.seconds(1)))
        case .tooManyStarts(let starts):
            return .refuse(.tooManyDeliveries(run.message, starts: starts))
        }
    }

    /// A copy has no receipt, because its fence identifies it.
    private func confirmAfterAcknowledgement(_ hold: LeaseHold, _ run: TaskRun, _ leases: any LeaseLedger) {
        guard LeaseHeader(run.message) == nil else { return }
        let (lease, identity) = (hold.lease, run.identity)
        run.afterAcknowledgement { [self] isConfirmed in
            guard isConfirmed else { return }
            await retrier.briefly("removing the receipt of a lease") { try await leases.confirm(lease, of: identity) }
        }
    }

    func request(_ hold: LeaseHold, _ run: TaskRun) throws -> Lease.Request {
        var request = Lease.Request(
            hold.lease,
            token: hold.token,
            identity: run.identity,
            message: try Lease.Message(run, celery.envelopes?.signing),
            worker: nodename
        )
        request.mostStarts = run.known.rules.maxDeliveries
        if let copy = LeaseHeader(run.message) {
            request.origin = .copy(fence: copy.fence, starts: copy.starts)
        } else if run.isRepeat {
            request.origin = run.message.isResent ? .resent : .redelivered
        }
        return request
    }

    /// Asks Redis for the lease until it answers; nil when the message is no longer ours. Throws only final errors.
    private func taking(
        of hold: LeaseHold,
        _ run: TaskRun,
        _ leases: any LeaseLedger,
        _ mayRetry: () async -> Bool
    ) async throws -> Lease.Acquisition? {
        var delays = Backoff(from: .milliseconds(50), to: .seconds(5))
        while run.delivery.isCurrent {
            do {
                let request = try request(hold, run)
                if request.origin == .resent, try await celery.resultStore?.wasRetried(run.identity) == true {
                    return .isDuplicate
                }
                return try await leases.take(request)
            } catch {
                if ErrorKind(error) == .final { throw error }
                logger.log(
                    level: delays.pause > .seconds(2) ? .warning : .debug,
                    "acquiring the lease of \(run.message.label): \(error); trying again"
                )
            }
            repeat {
                if broker.isDraining.load(ordering: .relaxed) {
                    broker.giveBack(run.delivery)
                    return nil
                }
                await delays.sleep(clock)
            } while run.delivery.isCurrent ? await !mayRetry() : false
        }
        return nil
    }

    /// Whether nothing has happened meanwhile that ends the run before it begins.
    private func mayBegin(_ hold: LeaseHold, _ run: TaskRun) async -> Bool {
        if run.state.withLock({ $0.isSettled }) {
            // Revoked while it waited for the lease; that has been stored.
            await endLease(hold, run, success: false)
            pool.released(hold, run.delivery.lane)
            return false
        }
        if broker.isDraining.load(ordering: .relaxed) {
            await handBack(hold, run, counts: false)
            return false
        }
        return true
    }

    // MARK: The end

    /// Stores what became of a run with a lease, tells its workflow, and ends the lease, in this order. False when the
    /// run has lost its lease before: then nothing of it counts.
    func settled(_ hold: LeaseHold, _ run: TaskRun, _ outcome: Outcome, _ plan: SettlementPlan) async -> Bool {
        if outcome.returnsMessage {
            await handBack(hold, run, counts: outcome.isCrash)
            return true
        }
        guard await stored(hold, run, plan), await told(plan, run) else {
            runs.loseLease(run)
            return false
        }
        await endLease(hold, run, success: outcome.isSuccess)
        return true
    }

    private func stored(_ hold: LeaseHold, _ run: TaskRun, _ plan: SettlementPlan) async -> Bool {
        guard let leases = store else { return false }
        // What has nothing to store must know all the same whether it still counts.
        guard let document = documents.document(plan, run) else { return await isStillHeld(hold, run, leases) }
        // A store in the broker holds the lease, but no results.
        guard celery.resultStore != nil else {
            guard await isStillHeld(hold, run, leases) else { return false }
            return await pool.runners.uncancelled { await self.messages.send(document, of: run.message, run.delivery) }
        }
        let isStored = Mutex(false)
        let isDone = await pool.runners.uncancelled {
            await self.retrier.untilDone(run.delivery, false, "storing the result of \(run.message.label)") {
                let isTaken = try await leases.store(document, hold.lease)
                if isTaken, document.endsFollower { self.results?.echoes.add([document.taskID]) }
                isStored.withLock { $0 = isTaken }
            }
        }
        return isDone && isStored.withLock { $0 }
    }

    private func isStillHeld(_ hold: LeaseHold, _ run: TaskRun, _ leases: any LeaseLedger) async -> Bool {
        let isLost = Mutex(false)
        let isDone = await pool.runners.uncancelled {
            await self.retrier.untilDone(run.delivery, false, "finishing \(run.message.label)") {
                let renewal = try await leases.renew(hold.lease)
                isLost.withLock { $0 = renewal == .lost }
            }
        }
        return isDone && !isLost.withLock { $0 }
    }

    private func told(_ plan: SettlementPlan, _ run: TaskRun) async -> Bool {
        guard let report = plan.report else { return true }
        return await pool.runners.uncancelled {
            await self.workflow.tell(
                report,
                of: MessageInHand(delivery: run.delivery, message: run.message),
                document: nil
            )
        }
    }

    private func endLease(_ hold: LeaseHold, _ run: TaskRun, success: Bool) async {
        guard let leases = store else { return }
        hold.isReleasing.store(true, ordering: .releasing)
        _ = await pool.runners.uncancelled {
            await self.retrier.untilDone(run.delivery, false, "ending the lease of \(run.message.label)") {
                try await leases.end(hold.lease, success: success)
            }
        }
        hold.end()
    }

    /// Gives the message back to its queue at once, instead of when the lease lapses.
    ///
    /// - Parameter counts: Whether the start counts among those that `max_deliveries` allows.
    private func handBack(_ hold: LeaseHold, _ run: TaskRun, counts: Bool) async {
        guard let leases = store else { return }
        hold.isReleasing.store(true, ordering: .releasing)
        let claim = Mutex(Lease.Claim.nothing)
        _ = await pool.runners.uncancelled {
            await self.retrier.untilDone(run.delivery, false, "releasing the lease of \(run.message.label)") {
                let answer = try await leases.claim(hold.lease, counts: counts)
                claim.withLock { $0 = answer }
            }
        }
        hold.end()
        await pool.runners.uncancelled { await self.publishMoved(claim.withLock { $0 }, hold, run, leases) }
    }

    /// Publishes what was claimed; what cannot be published now, a watcher does when the claim has lapsed.
    private func publishMoved(
        _ claim: Lease.Claim,
        _ hold: LeaseHold,
        _ run: TaskRun,
        _ leases: any LeaseLedger
    ) async {
        for delay in [Duration.milliseconds(200), .seconds(1), .zero] {
            do {
                try await requeue(claim, hold.lease, leases)
                return logger.info(
                    "Task \(run.message.label) was returned to queue \(hold.lease.queue); another worker will resume it"
                )
            } catch {
                logger.warning("sending \(run.message.label) back to queue \(hold.lease.queue): \(error)")
            }
            try? await clock.sleep(for: delay)
        }
        logger.error(
            "Task \(run.message.label) could not be requeued; another worker will requeue it when its lease expires"
        )
    }

    /// Publishes a message whose lease was taken away; returns when the broker has confirmed it.
    func requeue(
        _ claim: Lease.Claim,
        _ lease: Lease,
        _ leases: any LeaseLedger
    ) async throws {
        guard case .claimed(let fence, let starts, let message, _) = claim else { return }
        let header = LeaseHeader(fence: fence, starts: starts)
        var copy = BrokerMessage(try message.publication(queue: lease.queue, header))
        try celery.envelopes?.signing?.renewHeaders(of: &copy)
        copy.cause = .task
        try await celery.publish(copy, delay: .zero)
        try await leases.markQueued(lease, fence: fence)
    }
}
