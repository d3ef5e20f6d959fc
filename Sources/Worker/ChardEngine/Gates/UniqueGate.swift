import CeleryProtocol

/// Drops a task if a duplicate is running, or ran while this one was waiting. `Claim` has the rules.
struct UniqueGate: Gate {
    let flow: FlowState
    let keys: FlowKeys
    let followers: DuplicateResults
    let revocations: Revocations
    let token: TokenGate
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool { run.holds?.rules.unique != nil }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let store = flow.store, let holds = run.holds, let rule = holds.rules.unique else { return .pass }
        let message = run.message
        let key = try await keys.claim(of: run)
        // A copy would take the claim, and release it while its twin runs.
        if key != nil, let verdict = await token.verdictIfCopy(run) { return verdict }
        // A producer that does not know the task's parameters may have computed another key.
        if let sent = FlowKeys.producersClaim(of: message), sent != key {
            try await store.releaseWaitingClaim(sent, of: message.id)
        }
        // The copy of a task that has succeeded is discarded by a later gate. With a claim, it would give duplicates an
        // old result.
        guard let key, try await !followers.hasSucceeded(repeat: run) else { return .pass }

        if let formerKey = try await keys.formerClaim(of: run), formerKey != key {
            let candidate = candidate(run)
            if let other = try await store.claim(formerKey), other.id != message.id,
                let verdict = try await verdict(other.decide(candidate, rule), other, run, rule)
            {
                return verdict
            }
        }
        return try await acquireClaim(key, for: run, holds, rule, store)
    }

    /// Takes the claim under `key`, unless the claim of another task decides that the run must wait or be dropped.
    private func acquireClaim(
        _ key: String,
        for run: TaskRun,
        _ holds: Holds,
        _ rule: Uniqueness,
        _ store: any HoldStore
    ) async throws -> Verdict {
        var own = Claim(id: run.message.id, token: TaskID.make(), state: .running)
        own.queue = run.delivery.lane.queue.name
        own.ignoresResult = run.ignoresResult
        let held = Holds.HeldClaim(key: key, claim: own, rule: rule)
        let change = ClaimChange(key, to: own, lifetime: held.lifetime, listedFor: HoldLimits.lease)
        let watch = CrashWatchGate.watch(for: run)
        holds.update { state in
            state.claim = held
            state.watch = watch
        }

        // The swap is repeated until the stored claim is the one that the decision was based on.
        var expected: Claim?
        while true {
            let candidate = candidate(run)
            let swap = try await store.startClaim(change, from: expected, watching: watch)
            guard case .found(let other) = swap else { return .pass }
            if let other, let verdict = try await verdict(other.decide(candidate, rule), other, run, rule) {
                holds.update { state in
                    state.claim = nil
                    state.watch = nil
                }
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

    /// Carries out the decision about another task's claim. Returns nil if the run should take the claim over.
    private func verdict(
        _ decision: Claim.Decision,
        _ claim: Claim,
        _ run: TaskRun,
        _ rule: Uniqueness
    ) async throws -> Verdict? {
        let mayRun = rule.stage != .period
        switch decision {
        case .take: return nil
        case .wait: return .wait(.inBroker(min(max(claim.age / 2, .milliseconds(250)), .seconds(2))))
        case .follow:
            // A Python child stores the result before the claim ends. Its caller may have sent this task after reading
            // it.
            if run.known.rules.isPython, try await followers.stored(claim.id, run.known)?.succeeded == true {
                return .wait(.here(.milliseconds(100)))
            }
            return try await followers.follow(claim.id, ignoringResult: claim.ignoresResult, run, mayRun: mayRun)
        case .followIfUnfinished:
            if revocations.contains(claim.id) { return nil }
            guard let finalState = try await followers.stored(claim.id, run.known) else {
                return try await followers.follow(claim.id, ignoringResult: claim.ignoresResult, run, mayRun: mayRun)
            }
            return mayRun || claim.state != .legacy ? nil : try await followers.drop(run, with: finalState)
        case .copy(let succeeded):
            let end = FollowedEnd(succeeded: succeeded, age: claim.ignoresResult ? HoldLimits.lease : claim.idle)
            return try await followers.copy(claim.id, end, to: run, mayRun: mayRun)
        }
    }
}
