import ChardClient

/// The claims of unique tasks and the bursts of debounced tasks, under the rules of `DuplicateScripts`.
extension MemoryHolds {
    struct StoredClaim {
        var claim: Claim
        /// When the holder took the claim. This and the next time give the claim's ages, which need the precision.
        var takenAtMicroseconds: Int64
        var writtenAtMicroseconds: Int64
        /// When the claim expires, by `MemoryServers.now`.
        var expires: Int
        /// Until when `claimKeys` lists the claim, by `MemoryServers.now`.
        var listedUntil: Int

        /// Whether the claim's task has yet to end.
        var isActive: Bool { claim.state == .running || claim.state == .waiting }

        /// Returns the claim with its ages, or nil if it has expired.
        func read(atMicroseconds time: Int64) -> Claim? {
            let milliseconds = Int(time / 1000)
            guard milliseconds < expires else { return nil }

            var claim = claim
            claim.age = .microseconds(time - takenAtMicroseconds)
            claim.idle = .microseconds(time - writtenAtMicroseconds)
            return claim
        }
    }

    private var nowMicroseconds: Int64 { link.servers.clock.wallTime }

    // MARK: Claims

    package func claim(_ key: String) async throws -> Claim? {
        try await perform { state, _ in state.claims[key]?.read(atMicroseconds: nowMicroseconds) }
    }

    package func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap {
        try await perform { state, now in
            let current = state.claims[key]?.read(atMicroseconds: nowMicroseconds)
            guard current?.token == expected?.token, current?.state == expected?.state else { return .found(current) }

            let isSameHolder = current?.token == new.token
            let takenAt = isSameHolder ? state.claims[key]?.takenAtMicroseconds : nil
            let stored = StoredClaim(
                claim: new,
                takenAtMicroseconds: takenAt ?? nowMicroseconds,
                writtenAtMicroseconds: nowMicroseconds,
                expires: now + max(1, lifetime.milliseconds),
                listedUntil: now + listedFor.milliseconds
            )
            state.claims[key] = stored
            if stored.isActive { state.ends[new.id] = nil }
            return .swapped
        }
    }

    package func endClaim(_ change: ClaimChange, from held: Claim, closingFor time: Duration) async throws -> Bool {
        _ = try await swapClaim(
            change.key,
            from: held,
            to: change.claim,
            lifetime: change.lifetime,
            listedFor: change.listedFor
        )
        try await close(held.id, succeeded: change.claim.state == .succeeded, for: time)
        return try await !followers(of: held.id).isEmpty
    }

    package func claimKeys(from offset: Int, count: Int) async throws -> [String] {
        try await perform { state, now in
            let listed = state.claims.filter { $0.value.listedUntil > now }
            let sorted = listed.sorted { ($0.value.listedUntil, $0.key) < ($1.value.listedUntil, $1.key) }
            return sorted.dropFirst(offset).prefix(count).map(\.key)
        }
    }

    // MARK: Bursts

    package func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn {
        try await perform { state, now in
            state.ends[BurstMember.taskID(of: member.name)] = nil
            return state.bursts[key, default: MemoryBurst()].turn(of: member, rule, now: now)
        }
    }

    package func leaveBurst(_ key: String, member: String) async throws -> String? {
        try await perform { state, _ in state.bursts[key]?.remove(member) }
    }
}
