import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Releases the slots and claims that a message holds, however it leaves the worker. No other type releases them (G9 in
/// `Tests/GUARANTEES.md`).
///
/// `settle` does what must be durable before the message is acknowledged. `release` always follows, exactly once, and
/// frees everything that is left. What a crash leaves behind expires after `HoldLimits.lease`.
final class HoldReleaser: EngineComponent {
    /// What becomes of the task.
    enum Disposition: Sendable {
        /// The message will be delivered again, because its task has not run to its end.
        case waiting
        /// The task has sent its retry.
        case retrying(after: Duration)
        /// The message goes to a delay queue until its ETA.
        case postponed(for: Duration)
        /// The task has run to its end.
        case finished(DuplicateResults.FinalState)
        /// The task was revoked, has expired or was dead-lettered.
        case refused(DuplicateResults.FinalState)
        /// The task is a duplicate, and gets the result of another task.
        case dropped
        /// The message was a copy of another message.
        case discarded
    }

    let resources: EngineResources
    let pool: WorkerPool
    private let flow: FlowState
    private let keys: FlowKeys
    private let lines: WaitingLines
    private let followers: DuplicateResults

    init(_ resources: EngineResources, _ flow: FlowComponents) {
        self.resources = resources
        pool = resources.pool
        self.flow = flow.state
        keys = flow.keys
        followers = flow.followers
        lines = flow.lines
    }

    /// Frees the delivery's slot in this worker, and everything else that it still holds.
    @inline(__always)
    func release(_ delivery: Delivery, _ holds: Holds?) {
        if let lease = delivery.hold { pool.released(lease, delivery.lane) }
        if let holds { release(holds.takeAll(), delivery.lane) }
        if let turn = delivery.turn { lines.finish(turn) }
        if let contest = delivery.contest { pool.runners.charge(contest, lane: delivery.lane.index) }
        if delivery.hasSlot { pool.runners.finished(lane: delivery.lane.index) }
    }

    /// Releases slots, a claim and a crash watch. It is also called for a watch that a late renewal has restored. A
    /// slot must be released only once, because it may pass to another task.
    func release(_ held: Holds.State, _ lane: Lane) {
        for slot in [held.turn, held.slot].compactMap(\.self) { lines.permits.release(slot, in: lane) }
        guard let store = flow.store, held.claim != nil || held.watch != nil else { return }
        broker.inBackground(clock) { [self] in
            let isDraining: @Sendable () -> Bool = { self.broker.isDraining.load(ordering: .relaxed) }
            await retrier.briefly("releasing a unique task's claim", until: isDraining) {
                if let claim = held.claim { try await self.markWaiting(claim, delay: .zero, store) }
                if let watch = held.watch { try await store.unwatch(watch, in: lane.queue.name) }
            }
        }
    }

    /// Marks the claim of a terminated task, so that duplicates wait for its code to stop instead of sharing its state.
    /// A failure is ignored, because the next renewal stores the mark too.
    func markStopping(_ run: TaskRun) async {
        run.holds?.update { $0.claim?.claim.isStopping = true }
        guard let store = flow.store, let held = run.holds?.current.claim else { return }
        _ = try? await store.swapClaim(
            held.key,
            from: held.claim,
            to: held.claim,
            lifetime: held.lifetime,
            listedFor: HoldLimits.lease
        )
    }

    /// Calls `settle(_:as:isOnlyCopy:)` for a task that has run, with the disposition that its outcome implies.
    func settle(_ run: TaskRun, after report: RunReport, _ plan: SettlementPlan) async -> Bool {
        if plan.answer == .requeue { lines.keepOpen(for: run) }
        guard run.holds?.isShared == true else { return true }
        return await settle(
            run,
            as: disposition(report, plan, run),
            isOnlyCopy: run.known.rules.delivery == .atMostOnce
        )
    }

    private func disposition(_ report: RunReport, _ plan: SettlementPlan, _ run: TaskRun) -> Disposition {
        let outcome = report.outcome
        let delivery = run.known.rules.delivery
        if let delay = outcome.retryDelay { return .retrying(after: delay) }
        // The broker redelivers a message that is requeued or not acknowledged.
        if plan.answer == .requeue || (delivery == .atLeastOnce && plan.answer == .none) { return .waiting }

        // The task's duplicates may need a result that the task itself ignores.
        let planWithResult = SettlementPlan(outcome, delivery: delivery, ignoresResult: false, keepsRejected: false)
        var isHandedOver = false
        if case .succeeded(let result) = outcome, report.record != nil { isHandedOver = !result.isEmpty }
        let workerStoresState = report.record == nil || isHandedOver
        let document = workerStoresState ? ResultDocuments(context: context).document(planWithResult, run) : nil
        let finalDocument = document.flatMap { $0.status.isReady ? $0 : nil }
        // Python has passed the result to this worker, which has not stored it yet.
        if isHandedOver, let finalDocument { return .finished(.document(finalDocument)) }
        return .finished(
            DuplicateResults.FinalState(of: run.message.id, run.known, finalDocument, succeeded: outcome.isSuccess)
        )
    }

    /// Ends the task's claim and notifies its followers.
    ///
    /// - Returns: False if the message was requeued before that was done.
    func settle(_ run: TaskRun, as disposition: Disposition, isOnlyCopy: Bool = false) async -> Bool {
        guard let store = flow.store, let holds = run.holds, holds.isShared else { return true }
        switch disposition {
        case .waiting where holds.current.claim == nil: return true
        case .dropped, .postponed: guard run.mayHaveWaitingClaim else { return true }
        default: break
        }

        return await pool.runners.uncancelled { [self] in
            await retrier.untilDone(run.delivery, isOnlyCopy, "releasing the claim of \(run.message.label)") {
                try await self.attemptSettlement(run, holds, disposition, store)
                holds.update { $0.claim = nil }
            }
        }
    }

    private func attemptSettlement(
        _ run: TaskRun,
        _ holds: Holds,
        _ disposition: Disposition,
        _ store: any HoldStore
    ) async throws {
        let held = holds.current.claim
        let message = run.message
        switch disposition {
        case .waiting:
            if let held { try await markWaiting(held, delay: .zero, store) }

        case .retrying(let delay):
            guard let held else { return }
            if held.rule.stage == .waiting {
                _ = try await store.release(held.key, held.claim)
            } else {
                try await markWaiting(held, delay: guaranteedWait(of: message, delayedBy: delay), store)
            }

        case .postponed(let delay):
            guard let rule = holds.rules.unique else { return }
            try await extendWaitingClaims(of: run, by: delay, under: rule, store)

        case .finished(let finalState):
            guard let held else { return try await followers.close(message.id, with: finalState, holds.rules) }
            // The claim ends first, because a caller that has the result must be able to start a new run.
            let hasFollowers = try await endClaim(held, succeeded: finalState.succeeded, holds, store)
            if hasFollowers {
                try await followers.answerFollowers(with: finalState)
            } else {
                holds.update { $0.watch = nil }
            }

        case .refused(let finalState):
            if let held {
                try await store.release(held.key, held.claim)
            } else {
                // A retry may arrive before its previous attempt has released the claim. That attempt has ended, unless
                // this is a redelivery, whose earlier delivery may still be running.
                try await releaseWaitingClaims(of: run, hasEnded: message.retries > 0 && !run.isRepeat, store)
                try await leaveBurst(run, store)
            }
            try await followers.close(message.id, with: finalState, holds.rules)

        case .dropped:
            try await releaseWaitingClaims(of: run, store)

        case .discarded:
            if let held { try await store.release(held.key, held.claim) }
            guard let finalState = try await followers.stored(message.id, run.known), finalState.succeeded else {
                return
            }
            try await releaseWaitingClaims(of: run, store)
            try await followers.close(message.id, with: finalState, holds.rules)
        }
    }

    /// Keeps the claims of a delayed message alive until it is due.
    private func extendWaitingClaims(
        of run: TaskRun,
        by delay: Duration,
        under rule: Uniqueness,
        _ store: any HoldStore
    ) async throws {
        var waiting = Claim.waiting(
            run.message.id,
            in: run.delivery.lane.queue.name,
            delay: guaranteedWait(of: run.message, delayedBy: delay)
        )
        waiting.ignoresResult = run.ignoresResult
        guard waiting.delay > .zero else { return }

        let lifetime = rule.time + delay
        for key in try await carriedKeys(of: run) {
            _ = try await store.swapClaim(key, from: waiting, to: waiting, lifetime: lifetime, listedFor: lifetime)
        }
    }

    /// How long a delayed message is certain to exist. Between two delay queues it passes through its own queue, where
    /// it may be purged or expire.
    private func guaranteedWait(of message: TaskMessage, delayedBy delay: Duration) -> Duration {
        guard message.expires == nil else { return .zero }
        return delay <= Celery.holdLimit ? delay : celery.hop(of: delay)
    }

    /// Turns the claim of a running task into the claim of a waiting message.
    private func markWaiting(_ held: Holds.HeldClaim, delay: Duration, _ store: any HoldStore) async throws {
        var waiting = Claim.waiting(held.claim.id, in: held.claim.queue, delay: delay)
        waiting.ignoresResult = held.claim.ignoresResult
        let lifetime = held.rule.time + delay
        _ = try await store.swapClaim(held.key, from: held.claim, to: waiting, lifetime: lifetime, listedFor: lifetime)
    }

    /// Records the task's outcome in its claim, and returns whether the task has followers.
    private func endClaim(
        _ held: Holds.HeldClaim,
        succeeded: Bool,
        _ holds: Holds,
        _ store: any HoldStore
    ) async throws -> Bool {
        var ended = held.claim
        ended.state = succeeded ? .succeeded : .failed
        let listedFor = held.rule.stage == .period ? held.rule.time : .zero
        let change = ClaimChange(held.key, to: ended, lifetime: held.lifetime, listedFor: listedFor)
        let memory = DuplicateResults.memory(holds.rules)
        return try await store.endClaim(change, from: held.claim, closingFor: memory, watched: holds.current.watch)
    }

    /// Releases what a message acquired before this delivery: from its producer, or before it waited.
    private func releaseWaitingClaims(of run: TaskRun, hasEnded: Bool = false, _ store: any HoldStore) async throws {
        for key in try await carriedKeys(of: run) {
            try await store.releaseWaitingClaim(key, of: run.message.id, hasEnded: hasEnded)
        }
    }

    /// The keys under which a waiting message may have a claim: the one that this worker computes, and its producer's.
    private func carriedKeys(of run: TaskRun) async throws -> [String] {
        let own = try await keys.claim(of: run)
        let sent = FlowKeys.producersClaim(of: run.message)
        return [own, sent == own ? nil : sent].compactMap(\.self)
    }

    /// Removes a task from its debounce burst, and passes its followers to the task that runs instead.
    private func leaveBurst(_ run: TaskRun, _ store: any HoldStore) async throws {
        guard run.message.retries == 0, let member = DebounceGate.membership(of: run.message),
            let key = try await keys.burst(of: run),
            let successor = try await store.leaveBurst(key, member: member.name)
        else { return }
        try await followers.handOver(from: run, to: BurstMember.taskID(of: successor))
    }
}
