import ChardClient
import OrderedCollections

/// The claims of unique tasks, the bursts of debounced tasks, and the duplicates that follow another task's result. It
/// follows the rules of `DuplicateScripts`.
extension MemoryHolds {
    /// The most followers and lapsed runs that one request returns.
    private static let followersPerPage = 1000
    private static let lapsedRunsPerPage = 100

    struct StoredClaim {
        var claim: Claim
        /// When the holder took the claim, in microseconds.
        var since: Int64
        /// When the claim was last written, in microseconds.
        var written: Int64
        /// When the claim expires, in milliseconds.
        var expires: Int
        /// Until when `claimKeys` lists the claim, in milliseconds.
        var listedUntil: Int

        /// Returns the claim with its ages at a time in microseconds, or nil if it has expired.
        func read(at time: Int64) -> Claim? {
            guard Int(time / 1000) < expires else { return nil }
            var claim = claim
            claim.age = .microseconds(time - since)
            claim.idle = .microseconds(time - written)
            return claim
        }
    }

    /// The current time in microseconds.
    private var time: Int64 { link.servers.clock.wallTime }

    package func claim(_ key: String) async throws -> Claim? {
        try await perform { state, _ in state.claims[key]?.read(at: time) }
    }

    package func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap {
        try await perform { state, now in
            let current = state.claims[key]?.read(at: time)
            guard current?.token == expected?.token, current?.state == expected?.state else { return .found(current) }

            let isSameHolder = current?.token == new.token
            let since = isSameHolder ? state.claims[key]?.since : nil
            state.claims[key] = StoredClaim(
                claim: new,
                since: since ?? time,
                written: time,
                expires: now + max(1, lifetime.milliseconds),
                listedUntil: now + listedFor.milliseconds
            )
            if new.state == .running || new.state == .waiting { state.ends[new.id] = nil }
            return .swapped
        }
    }

    package func startClaim(
        _ change: ClaimChange,
        from expected: Claim?,
        watching run: String?
    ) async throws -> ClaimSwap {
        let swap = try await swap(change, from: expected)
        if swap == .swapped, let run { try await watch(run, in: change.claim.queue) }
        return swap
    }

    package func endClaim(
        _ change: ClaimChange,
        from held: Claim,
        closingFor time: Duration,
        watched run: String?
    ) async throws -> Bool {
        _ = try await swap(change, from: held)
        try await close(held.id, succeeded: change.claim.state == .succeeded, for: time)
        guard try await followers(of: held.id).isEmpty else { return true }
        if let run { try await unwatch(run, in: held.queue) }
        return false
    }

    private func swap(_ change: ClaimChange, from expected: Claim?) async throws -> ClaimSwap {
        try await swapClaim(
            change.key,
            from: expected,
            to: change.claim,
            lifetime: change.lifetime,
            listedFor: change.listedFor
        )
    }

    package func claimKeys(from offset: Int, count: Int) async throws -> [String] {
        try await perform { state, now in
            let listed = state.claims.filter { $0.value.listedUntil > now }
            let sorted = listed.sorted { ($0.value.listedUntil, $0.key) < ($1.value.listedUntil, $1.key) }
            return sorted.dropFirst(offset).prefix(count).map(\.key)
        }
    }

    package func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn {
        try await perform { state, now in
            state.ends[BurstMember.taskID(of: member.name)] = nil
            return state.bursts[key, default: MemoryBurst()].turn(of: member, rule, now: now)
        }
    }

    package func leaveBurst(_ key: String, member: String) async throws -> String? {
        try await perform { state, _ in state.bursts[key]?.remove(member) }
    }

    package func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following {
        try await perform { state, now in
            if let end = state.ends[id], end.until > now {
                guard case .ended(let followed) = end.mark else { return end.mark }
                return .ended(FollowedEnd(succeeded: followed.succeeded, age: .milliseconds(now - end.at)))
            }

            state.ends[follower.id] = (mark: .forwarded(to: id), at: now, until: now + time.milliseconds)
            state.followers[id, default: []].append(follower.text)
            return .added
        }
    }

    package func close(_ id: String, succeeded: Bool, for time: Duration) async throws {
        let mark = Following.ended(FollowedEnd(succeeded: succeeded, age: .zero))
        try await perform { state, now in state.ends[id] = (mark: mark, at: now, until: now + time.milliseconds) }
    }

    package func followers(of id: String) async throws -> [String] {
        try await perform { state, _ in Array(state.followers[id, default: []].prefix(Self.followersPerPage)) }
    }

    package func answered(_ followers: [String], of id: String) async throws -> Bool {
        try await perform { state, _ in
            var remaining = state.followers[id] ?? []
            for follower in followers {
                if let index = remaining.firstIndex(of: follower) { remaining.remove(at: index) }
            }
            state.followers[id] = remaining.isEmpty ? nil : remaining
            return !remaining.isEmpty
        }
    }

    package func watchOriginal(
        _ original: FollowedTask,
        in queue: String,
        after delay: Duration,
        isSilent: Bool
    ) async throws {
        try await perform { state, now in
            guard state.followers[original.id] != nil else { return }

            let previous = state.followed[queue]?[original]
            let due = max(now + delay.milliseconds, previous?.due ?? 0)
            let usualDeadline = previous?.deadline ?? now + FollowedTask.resultTimeout.milliseconds
            state.followed[queue, default: [:]][original] = (due: due, deadline: isSilent ? now : usualDeadline)
        }
    }

    package func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]? {
        try await perform { state, now in
            guard let followed = state.followed[queue], !followed.isEmpty else { return nil }
            let due = followed.filter { $0.value.due <= now }
            return due.elements.prefix(FollowedTask.page).map { original, times in
                // The longer a task has been watched, the less often it is checked.
                let watchedFor = FollowedTask.resultTimeout - .milliseconds(times.deadline - now)
                let interval = min(
                    max(watchedFor / 10, FollowedTask.intervals.lowerBound),
                    FollowedTask.intervals.upperBound
                )
                state.followed[queue]?[original]?.due = now + interval.milliseconds
                return (original, times.deadline <= now)
            }
        }
    }

    package func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool {
        try await perform { state, _ in
            guard state.followers[original.id] == nil else { return false }
            state.followed[queue]?[original] = nil
            return true
        }
    }

    package func watch(_ run: String, in queue: String) async throws {
        try await perform { state, now in
            state.watched[queue, default: [:]][run] = now + HoldLimits.lease.milliseconds
        }
    }

    package func unwatch(_ run: String, in queue: String) async throws {
        try await perform { state, _ in state.watched[queue]?[run] = nil }
    }

    package func lapsedRuns(in queue: String) async throws -> [String] {
        try await perform { state, now in
            let lapsed = state.watched[queue, default: [:]].filter { $0.value <= now }
            return Array(lapsed.keys.prefix(Self.lapsedRunsPerPage))
        }
    }
}
