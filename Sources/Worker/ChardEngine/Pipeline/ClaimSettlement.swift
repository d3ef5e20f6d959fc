import CeleryProtocol
import ChardIO

/// Updates a task's claim and its followers in the store, according to what becomes of the task. It is a part of
/// ``HoldReleaser``, which repeats it after a failure.
struct ClaimSettlement: WorkerComponent {
    let context: WorkerContext
    let store: any HoldStore
    let keys: FlowKeys
    let followers: DuplicateResults

    func settle(_ run: TaskRun, holding holds: Holds, as disposition: HoldReleaser.Disposition) async throws {
        let held = holds.current.claim
        let message = run.message
        switch disposition {
        case .waiting:
            if let held { try await markWaiting(held, delay: .zero) }

        case .retrying(let delay):
            guard let held else { return }
            if held.rule.stage == .waiting {
                _ = try await store.release(held.key, held.claim)
            } else {
                try await markWaiting(held, delay: guaranteedWait(of: message, delayedBy: delay))
            }

        case .postponed(let delay):
            guard let rule = holds.rules.unique else { return }
            try await extendWaitingClaims(of: run, by: delay, under: rule)

        case .finished(let finalState):
            guard let held else { return try await followers.close(message.id, with: finalState, holds.rules) }
            // The claim ends first, because a caller that has the result must be able to start a new run.
            let hasFollowers = try await endClaim(held, of: holds, succeeded: finalState.succeeded)
            if hasFollowers { try await followers.notifyFollowers(with: finalState) }

        case .refused(let finalState):
            if let held {
                try await store.release(held.key, held.claim)
            } else {
                // A retry may arrive before its previous attempt has released the claim. That attempt has ended, unless
                // this is a redelivery, whose earlier delivery may still be running.
                try await releaseWaitingClaims(of: run, hasEnded: message.retries > 0 && !run.isRepeat)
                try await leaveBurst(of: run)
            }
            try await followers.close(message.id, with: finalState, holds.rules)

        case .dropped:
            try await releaseWaitingClaims(of: run)

        case .discarded:
            if let held { try await store.release(held.key, held.claim) }
            guard let finalState = try await followers.stored(message.id, run.known), finalState.succeeded else {
                return
            }
            try await releaseWaitingClaims(of: run)
            try await followers.close(message.id, with: finalState, holds.rules)
        }
    }

    /// Keeps the claims of a delayed message alive until it is due.
    private func extendWaitingClaims(of run: TaskRun, by delay: Duration, under rule: Uniqueness) async throws {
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
    func markWaiting(_ held: Holds.HeldClaim, delay: Duration) async throws {
        var waiting = Claim.waiting(held.claim.id, in: held.claim.queue, delay: delay)
        waiting.ignoresResult = held.claim.ignoresResult
        let lifetime = held.rule.time + delay
        _ = try await store.swapClaim(held.key, from: held.claim, to: waiting, lifetime: lifetime, listedFor: lifetime)
    }

    /// Records the task's outcome in its claim, and returns whether the task has followers.
    private func endClaim(_ held: Holds.HeldClaim, of holds: Holds, succeeded: Bool) async throws -> Bool {
        var ended = held.claim
        ended.state = succeeded ? .succeeded : .failed
        let listedFor = held.rule.stage == .period ? held.rule.time : .zero
        let change = ClaimChange(held.key, to: ended, lifetime: held.lifetime, listedFor: listedFor)
        let retention = DuplicateResults.retention(under: holds.rules)
        return try await store.endClaim(change, from: held.claim, closingFor: retention)
    }

    /// Releases what a message acquired before this delivery: from its producer, or before it waited.
    private func releaseWaitingClaims(of run: TaskRun, hasEnded: Bool = false) async throws {
        for key in try await carriedKeys(of: run) {
            try await store.releaseWaitingClaim(key, of: run.message.id, hasEnded: hasEnded)
        }
    }

    /// The keys under which a waiting message may have a claim: the one that this worker computes, and its producer's.
    private func carriedKeys(of run: TaskRun) async throws -> [String] {
        let own = try await unlessFinal { try await keys.claim(of: run) }
        let sent = FlowKeys.producersClaim(of: run.message)
        return [own, sent == own ? nil : sent].compactMap(\.self)
    }

    /// Removes a task from its debounce burst, and passes its followers to the task that runs instead.
    private func leaveBurst(of run: TaskRun) async throws {
        guard run.message.retries == 0, let member = DebounceGate.membership(of: run) else { return }
        guard let key = try await unlessFinal({ try await keys.burst(of: run) }) else { return }
        guard let successor = try await store.leaveBurst(key, member: member.name) else { return }
        try await followers.handOver(from: run, to: BurstMember.taskID(of: successor))
    }
}
