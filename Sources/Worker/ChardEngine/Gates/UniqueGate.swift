import CeleryProtocol

/// Drops a task if a duplicate is running, or ran while this one was waiting. `Claim` has the rules.
struct UniqueGate: Gate {
    /// A duplicate that must wait for another task's claim does so for half of that claim's age, within these limits.
    private static let claimPollDelays = Duration.milliseconds(250)...Duration.seconds(2)
    /// How long a duplicate waits for the claim of a Python task that has stored its result.
    private static let claimEndDelay = Duration.milliseconds(100)

    let flow: FlowState
    let keys: FlowKeys
    let followers: DuplicateResults
    let revocations: Revocations
    let tokens: MessageTokens
    let running: RunningTasks
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool { run.holds?.rules.unique != nil }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let store = flow.store, let holds = run.holds, let rule = holds.rules.unique else { return .pass }
        let message = run.message
        let key = try await keys.claim(of: run)
        // A copy would take the claim, and release it while its twin runs.
        if key != nil, let verdict = await tokens.verdictIfCopy(run) { return verdict }
        // A producer that does not know the task's parameters may have computed another key.
        if let sent = FlowKeys.producersClaim(of: message), sent != key {
            try await store.releaseWaitingClaim(sent, of: message.id)
        }
        // The copy of a task that has succeeded is discarded by a later gate. With a claim, it would give duplicates an
        // old result.
        guard let key, try await !followers.hasSucceeded(repeat: run) else { return .pass }

        if let verdict = try await checkFormerClaim(of: run, differingFrom: key, under: rule, in: store) {
            return verdict
        }
        return try await acquireClaim(key, for: run, holds: holds, under: rule, in: store)
    }

    /// Applies the claim that an earlier release may have stored under another key. Returns nil if the run may go on.
    private func checkFormerClaim(
        of run: TaskRun,
        differingFrom key: String,
        under rule: Uniqueness,
        in store: any HoldStore
    ) async throws -> Verdict? {
        guard let formerKey = try await keys.formerClaim(of: run), formerKey != key else { return nil }
        let candidate = candidate(run)
        guard let other = try await store.claim(formerKey), other.id != run.message.id else { return nil }
        return try await resolveConflict(with: other, as: candidate, run: run, under: rule)
    }

    /// Takes the claim under `key`, unless the claim of another task decides that the run must wait or be dropped.
    private func acquireClaim(
        _ key: String,
        for run: TaskRun,
        holds: Holds,
        under rule: Uniqueness,
        in store: any HoldStore
    ) async throws -> Verdict {
        var own = Claim(id: run.message.id, token: TaskID.make(), state: .running)
        own.queue = run.delivery.lane.queue.name
        own.ignoresResult = run.ignoresResult
        if run.known.rules.delivery == .atMostOnce { own.markAsAcknowledgedEarly() }
        let held = Holds.HeldClaim(key: key, claim: own, rule: rule)
        holds.update { $0.claim = held }

        // The swap is repeated until the stored claim is the one that the decision was based on.
        var expected: Claim?
        while true {
            let candidate = candidate(run)
            let swap = try await store.swapClaim(
                key,
                from: expected,
                to: own,
                lifetime: held.lifetime,
                listedFor: HoldLimits.lease
            )
            guard case .found(let other) = swap else { return .pass }
            if let other, let verdict = try await resolveConflict(with: other, as: candidate, run: run, under: rule) {
                holds.update { $0.claim = nil }
                return verdict
            }
            expected = other
        }
    }

    /// Describes the run for `Claim.decide`. Call it before the request, so that a slow reply cannot make the message
    /// seem older.
    private func candidate(_ run: TaskRun) -> Claim.Candidate {
        Claim.Candidate(
            id: run.message.id,
            waited: run.waited(clock),
            isRepeat: run.isRepeat,
            isRetry: run.message.retries > 0
        )
    }

    /// Lets a run wait for another task's claim, or drops it. Returns nil if the run should take the claim over.
    private func resolveConflict(
        with claim: Claim,
        as candidate: Claim.Candidate,
        run: TaskRun,
        under rule: Uniqueness
    ) async throws -> Verdict? {
        let mayRun = rule.stage != .period
        var candidate = candidate
        if claim.isAcknowledgedEarly {
            candidate.isHolderHere = running.all.contains { $0.holds?.current.claim?.claim.token == claim.token }
        }
        switch claim.decide(candidate, rule) {
        case .take: return nil
        case .wait:
            let delay = min(max(claim.age / 2, Self.claimPollDelays.lowerBound), Self.claimPollDelays.upperBound)
            return .wait(.inBroker(delay))
        case .follow:
            // A Python child stores the result before the claim ends. Its caller may have sent this task after reading
            // it.
            if run.known.rules.isPython, try await followers.hasStoredSuccess(claim.id, of: run.known) {
                return .wait(.here(Self.claimEndDelay))
            }
            return try await followers.follow(claim.id, ignoringResult: claim.ignoresResult, with: run, mayRun: mayRun)
        case .followIfUnfinished:
            if revocations.contains(claim.id) { return nil }
            guard let finalState = try await followers.stored(claim.id, run.known) else {
                return try await followers.follow(
                    claim.id,
                    ignoringResult: claim.ignoresResult,
                    with: run,
                    mayRun: mayRun
                )
            }
            guard !mayRun, claim.state == .legacy else { return nil }
            return try await followers.drop(run, with: finalState)
        case .copy(let succeeded):
            let end = FollowedEnd(succeeded: succeeded, age: claim.ignoresResult ? HoldLimits.lease : claim.idle)
            return try await followers.copyResult(of: claim.id, endedAs: end, to: run, mayRun: mayRun)
        }
    }
}
