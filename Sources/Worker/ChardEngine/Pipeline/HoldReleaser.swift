import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// The one place that releases what a message holds, however it leaves the worker (G9).
///
/// `settle` does what must be durable before the message is acknowledged. `release` always follows, exactly once, and
/// frees everything that is left. What a crash leaves behind expires after `HoldLimits.lease`.
final class HoldReleaser: EngineComponent {
    /// What becomes of the task.
    enum Disposition: Sendable {
        /// Its message comes back without having run to its end.
        case waiting
        case retrying(after: Duration)
        /// It goes to a delay queue until its ETA.
        case postponed(for: Duration)
        case finished(DuplicateResults.FinalState)
        /// It was revoked, expired or dead-lettered.
        case refused(DuplicateResults.FinalState)
        /// It follows a duplicate.
        case dropped
        /// This message was a copy.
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

    @inline(__always)
    func release(_ delivery: Delivery, _ holds: Holds?) {
        if let lease = delivery.hold { pool.released(lease, delivery.lane) }
        if let holds { release(holds.takeAll(), delivery.lane) }
        if let turn = delivery.turn { lines.finish(turn) }
        if let contest = delivery.contest { pool.runners.charge(contest, lane: delivery.lane.index) }
        if delivery.hasSlot { pool.runners.finished(lane: delivery.lane.index) }
    }

    /// Also for a watch that a late renewal has brought back. A slot must come here only once, because it may be passed on.
    func release(_ held: Holds.State, _ lane: Lane) {
        for slot in [held.turn, held.slot].compactMap(\.self) { lines.permits.release(slot, in: lane) }
        guard let store = flow.store, held.claim != nil || held.watch != nil else { return }
        broker.inBackground(clock) { [self] in
            let isDraining: @Sendable () -> Bool = { self.broker.isDraining.load(ordering: .relaxed) }
            await retrier.briefly("releasing a unique task's claim", until: isDraining) {
                if let claim = held.claim { try await self.requeue(claim, delay: .zero, store) }
                if let watch = held.watch { try await store.unwatch(watch, in: lane.queue.name) }
            }
        }
    }

    /// Makes duplicates wait for a terminated task's code, instead of sharing its state. The next renewal repeats it.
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

    /// The same as `settle(_:as:isOnlyCopy:)`, for a task that has run.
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
        if plan.answer == .requeue || delivery == .atLeastOnce && plan.answer == .none { return .waiting }
        // Its duplicates may want the result that it ignores.
        let full = SettlementPlan(outcome, delivery: delivery, ignoresResult: false, keepsRejected: false)
        var isHandedOver = false
        if case .succeeded(let result) = outcome, report.record != nil { isHandedOver = !result.isEmpty }
        let document =
            report.record == nil || isHandedOver ? ResultDocuments(context: context).document(full, run) : nil
        let final = document.flatMap { $0.status.isReady ? $0 : nil }
        // Python has left that result to this worker, which stores it later.
        if isHandedOver, let final { return .finished(.document(final)) }
        return .finished(
            DuplicateResults.FinalState(of: run.message.id, run.known, final, succeeded: outcome.isSuccess)
        )
    }

    /// Ends the task's claim and notifies its followers.
    ///
    /// - Returns: False if the message went back to the broker before that was done.
    func settle(_ run: TaskRun, as disposition: Disposition, isOnlyCopy: Bool = false) async -> Bool {
        guard let store = flow.store, let holds = run.holds, holds.isShared else { return true }
        switch disposition {
        case .waiting where holds.current.claim == nil: return true
        case .dropped, .postponed: guard run.mayHaveWaitingClaim else { return true }
        default: break
        }
        return await pool.runners.uncancelled { [self] in
            await retrier.untilDone(run.delivery, isOnlyCopy, "releasing the claim of \(run.message.label)") {
                try await self.settle(run, holds, disposition, store)
                holds.update { $0.claim = nil }
            }
        }
    }

    private func settle(_ run: TaskRun, _ holds: Holds, _ disposition: Disposition, _ store: any HoldStore) async throws
    {
        let held = holds.current.claim
        let message = run.message
        switch disposition {
        case .waiting:
            if let held { try await requeue(held, delay: .zero, store) }
        case .retrying(let delay):
            guard let held else { return }
            guard held.rule.stage != .waiting else {
                _ = try await store.release(held.key, held.claim)
                return
            }
            try await requeue(held, delay: safeTime(of: message, waiting: delay), store)
        case .postponed(let delay):
            guard let rule = holds.rules.unique else { return }
            var waiting = Claim.waiting(
                message.id,
                in: run.delivery.lane.queue.name,
                delay: safeTime(of: message, waiting: delay)
            )
            waiting.ignoresResult = run.ignoresResult
            guard waiting.delay > .zero else { return }
            for key in try await carriedKeys(of: run) {
                let time = rule.time + delay
                _ = try await store.swapClaim(key, from: waiting, to: waiting, lifetime: time, listedFor: time)
            }
        case .finished(let ending):
            guard let held else { return try await followers.close(message.id, with: ending, holds.rules) }
            // First the claim: a caller that has the result must be able to start a new run.
            if try await end(held, succeeded: ending.succeeded, holds, store) {
                try await followers.answerFollowers(with: ending)
            } else {
                holds.update { $0.watch = nil }
            }
        case .refused(let ending):
            if let held {
                try await store.release(held.key, held.claim)
            } else {
                // A retry may overtake the release of the attempt before it, but the twin of a redelivery may still run.
                try await releaseWaitingClaims(of: run, hasEnded: message.retries > 0 && !run.isRepeat, store)
                try await leaveBurst(run, store)
            }
            try await followers.close(message.id, with: ending, holds.rules)
        case .dropped: try await releaseWaitingClaims(of: run, store)
        case .discarded:
            if let held { try await store.release(held.key, held.claim) }
            guard let ending = try await followers.stored(message.id, run.known), ending.succeeded else { return }
            try await releaseWaitingClaims(of: run, store)
            try await followers.close(message.id, with: ending, holds.rules)
        }
    }

    /// How long a waiting message cannot vanish. It passes its queue between two delay queues, and may be purged or expire there.
    private func safeTime(of message: TaskMessage, waiting delay: Duration) -> Duration {
        guard message.expires == nil else { return .zero }
        return delay <= Celery.holdLimit ? delay : celery.hop(of: delay)
    }

    private func requeue(_ held: Holds.HeldClaim, delay: Duration, _ store: any HoldStore) async throws {
        var waiting = Claim.waiting(held.claim.id, in: held.claim.queue, delay: delay)
        waiting.ignoresResult = held.claim.ignoresResult
        let time = held.rule.time + delay
        _ = try await store.swapClaim(held.key, from: held.claim, to: waiting, lifetime: time, listedFor: time)
    }

    /// Returns whether the task has followers.
    private func end(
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

    private func carriedKeys(of run: TaskRun) async throws -> [String] {
        let own = try await keys.claim(of: run)
        let sent = FlowKeys.producersClaim(of: run.message)
        return [own, sent == own ? nil : sent].compactMap(\.self)
    }

    private func leaveBurst(_ run: TaskRun, _ store: any HoldStore) async throws {
        guard run.message.retries == 0, let member = DebounceGate.membership(of: run.message),
            let key = try await keys.burst(of: run), let heir = try await store.leaveBurst(key, member: member.name)
        else { return }
        try await followers.handOver(from: run, to: BurstMember.taskID(of: heir))
    }
}
