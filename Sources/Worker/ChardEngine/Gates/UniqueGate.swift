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
        // The copy of a task that has succeeded is discarded later. With a claim it would hand out an old result.
        guard let key, try await !followers.hasSucceeded(repeat: run) else { return .pass }
        if let former = try await keys.formerClaim(of: run), former != key {
            let candidate = candidate(run)
            if let found = try await store.claim(former), found.id != message.id,
                let verdict = try await verdict(found.decide(candidate, rule), found, run, rule)
            {
                return verdict
            }
        }
        var own = Claim(id: message.id, token: TaskID.make(), state: .running)
        own.queue = run.delivery.lane.queue.name
        own.ignoresResult = run.ignoresResult
        let held = Holds.HeldClaim(key: key, claim: own, rule: rule)
        let change = ClaimChange(key, to: own, lifetime: held.lifetime, listedFor: HoldLimits.lease)
        let watch = CrashWatchGate.watch(for: run)
        holds.update { ($0.claim, $0.watch) = (held, watch) }
        var expected: Claim?
        while true {
            let candidate = candidate(run)
            let swap = try await store.startClaim(change, from: expected, watching: watch)
            guard case .found(let found) = swap else { return .pass }
            if let found, let verdict = try await verdict(found.decide(candidate, rule), found, run, rule) {
                holds.update { ($0.claim, $0.watch) = (nil, nil) }
                return verdict
            }
            expected = found
        }
    }

    /// Call it before the request, so that a slow reply cannot make the message seem older.
    private func candidate(_ run: TaskRun) -> Claim.Candidate {
        Claim.Candidate(
            id: run.message.id,
            waited: run.waited(clock),
            isRepeat: run.isRepeat,
            isRetry: run.message.retries > 0
        )
    }

    /// Nil if the message takes the claim over.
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
            // A Python child stores the result before the claim ends. Its caller may have sent this task after reading it.
            if run.known.rules.isPython, try await followers.stored(claim.id, run.known)?.succeeded == true {
                return .wait(.here(.milliseconds(100)))
            }
            return try await followers.follow(claim.id, ignoringResult: claim.ignoresResult, run, mayRun: mayRun)
        case .followIfUnfinished:
            if revocations.contains(claim.id) { return nil }
            guard let ending = try await followers.stored(claim.id, run.known) else {
                return try await followers.follow(claim.id, ignoringResult: claim.ignoresResult, run, mayRun: mayRun)
            }
            return mayRun || claim.state != .legacy ? nil : try await followers.drop(run, with: ending)
        case .copy(let succeeded):
            let end = FollowedEnd(succeeded: succeeded, age: claim.ignoresResult ? HoldLimits.lease : claim.idle)
            return try await followers.copy(claim.id, end, to: run, mayRun: mayRun)
        }
    }
}
