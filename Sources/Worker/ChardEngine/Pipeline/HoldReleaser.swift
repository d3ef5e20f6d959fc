import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Releases the slots and claims that a message holds, however it leaves the worker. No other type releases them (G9 in
/// `Tests/GUARANTEES.md`).
///
/// `settle` does what must be durable before the message is acknowledged. `release` always follows, exactly once, and
/// frees everything that is left. What a crash leaves behind expires after `HoldLimits.lease`. The requests for claims
/// and followers are in ``ClaimSettlement``.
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

    /// Releases slots and a claim. A slot must be released only once, because it may pass to another task.
    private func release(_ held: Holds.State, _ lane: Lane) {
        for slot in [held.turn, held.slot].compactMap(\.self) { lines.permits.release(slot, in: lane) }
        guard let store = flow.store, let claim = held.claim else { return }
        broker.inBackground(clock) { [self] in
            let isDraining: @Sendable () -> Bool = { self.broker.isDraining.load(ordering: .relaxed) }
            await retrier.briefly("releasing a unique task's claim", until: isDraining) {
                try await self.claims(in: store).markWaiting(claim, delay: .zero)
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
            as: disposition(of: run, after: report, plan: plan),
            isOnlyCopy: run.known.rules.delivery == .atMostOnce
        )
    }

    private func disposition(of run: TaskRun, after report: RunReport, plan: SettlementPlan) -> Disposition {
        if let delay = report.outcome.retryDelay { return .retrying(after: delay) }
        // The broker redelivers a message that is requeued or not acknowledged.
        let isUnacknowledged = run.known.rules.delivery == .atLeastOnce && plan.answer == .none
        if plan.answer == .requeue || isUnacknowledged { return .waiting }
        return .finished(finalState(of: run, after: report))
    }

    /// The state that the followers of a finished task get.
    private func finalState(of run: TaskRun, after report: RunReport) -> DuplicateResults.FinalState {
        let outcome = report.outcome
        var document: ResultDocument?
        if report.record == nil {
            document = finalDocument(of: run, after: outcome)
        } else if case .succeeded(let result) = outcome, !result.isEmpty {
            // Python has passed the result to this worker, which has not stored it yet.
            if let handedOver = finalDocument(of: run, after: outcome) { return .document(handedOver) }
        }
        return DuplicateResults.FinalState(of: run.message.id, run.known, document, succeeded: outcome.isSuccess)
    }

    /// The document of a final state, even if the task ignores its result, because its duplicates may need it.
    private func finalDocument(of run: TaskRun, after outcome: Outcome) -> ResultDocument? {
        let delivery = run.known.rules.delivery
        let plan = SettlementPlan(outcome, delivery: delivery, ignoresResult: false, keepsRejected: false)
        guard let document = ResultDocuments(context: context).document(plan, run) else { return nil }
        return document.status.isReady ? document : nil
    }

    private func claims(in store: any HoldStore) -> ClaimSettlement {
        ClaimSettlement(context: context, store: store, keys: keys, followers: followers)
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
                try await self.claims(in: store).settle(run, holding: holds, as: disposition)
                holds.update { $0.claim = nil }
            }
        }
    }
}
